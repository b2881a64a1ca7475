//! Has no code: its manifest gives shared dependencies one set of features. `unify.py` says why.
#![forbid(unsafe_code)]
