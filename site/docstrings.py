"""Griffe extensions that prepare the Python package for its reference pages."""

import re
from typing import Any

import griffe

# As in doctest, an example runs from a prompt to the next blank line.
EXAMPLE = re.compile(r"^>>> .*(\n.+)*", re.MULTILINE)


class FenceDoctests(griffe.Extension):
    """Fences the examples, which Markdown would otherwise read as quotations."""

    def on_instance(self, *, obj: griffe.Object, **kwargs: Any) -> None:
        if obj.docstring:
            obj.docstring.value = EXAMPLE.sub(r"```pycon\n\g<0>\n```", obj.docstring.value)


class HideBareAttributes(griffe.Extension):
    """Leaves out attributes with neither a type nor a docstring, such as an estimator's copies of its parameters."""

    def on_class_members(self, *, cls: griffe.Class, **kwargs: Any) -> None:
        for name, member in list(cls.members.items()):
            if isinstance(member, griffe.Attribute) and not member.annotation and not member.docstring:
                cls.del_member(name)
