"""Keeps schemathesis from queueing for a lock for hours."""

import schemathesis


@schemathesis.hook
def before_call(
    context: schemathesis.HookContext, case: schemathesis.Case, kwargs: dict[str, object]
) -> None:
    if (
        isinstance(case.body, dict)
        and isinstance(case.body.get("wait"), str)
        and case.body["wait"][:1].isdigit()
    ):
        case.body["wait"] = "10ms"
