"""Runs the command where the scripts that pip installs are not on the PATH."""

from . import main

if __name__ == "__main__":
    main()
