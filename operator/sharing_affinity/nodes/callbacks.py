"""Callbacks that form no reference cycle.

Replays and plans make large states and drop them. Without cycles, Python frees these at once. With one, they
stay until a full garbage collection, which is rare.
"""

import weakref
from collections.abc import Callable
from types import MethodType
from typing import Any, cast


def weakly[Method: Callable[..., Any]](method: Method) -> Method:
    """Wrap a bound method so that it does not keep its object alive. Its caller must not outlive that object.

    The result takes only positional arguments.
    """
    bound = cast(MethodType, method)
    owner, function = weakref.ref(bound.__self__), bound.__func__
    return cast(Method, lambda *arguments: function(owner(), *arguments))
