"""The differences from PostgreSQL that the generated expressions meet.

The name of a rule begins with the subject of its row in docs/sql/coming-from-postgres.md.
A rule gets an expression whose operands have the same values in both systems.
"""

import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Context, Decimal

from expressions import Expression

# The oids of types.
TEXT = 25
FLOAT8 = 701
REALS = 1021
FLOATS = 1022
VARCHAR = 1043
TIMESTAMP = 1114
INTERVAL = 1186
NUMERICS = 1231
NUMERIC = 1700

EXACT = Context(prec=1000)
LAST_PLACE = Decimal("1e-18")
NOT_FINITE = ("NaN", "Infinity", "-Infinity")
EQUAL_INTERVALS = ({"1 day", "24:00:00"}, {"1 mon", "30 days"}, {"-1 mons", "-30 days"})
# PostgreSQL's messages for arguments that Rainstorm accepts.
ACCEPTED_ERRORS = (
    "timestamps cannot be binned into intervals containing months or years",
    "stride must be greater than zero",
    *(
        f"operator does not exist: {kind}[]"
        for kind in ("smallint", "integer", "real", "double precision")
    ),
    "cannot delete from object using integer index",
    "cannot delete from scalar",
    "cannot delete path in scalar",
    "cannot set path in scalar",
    "is not an integer",
    "dimension values cannot be null",
    "array size exceeds the maximum allowed",
)


@dataclass(frozen=True)
class Answer:
    """A value as text and its type, or an error that begins with its SQLSTATE."""

    text: str | None
    type_oid: int
    error: str = ""


@dataclass(frozen=True)
class Difference:
    expression: Expression
    ours: Answer
    theirs: Answer
    # PostgreSQL's answers for the operands.
    operands: tuple[Answer, ...] = ()

    def has_form(self, pattern: str) -> bool:
        return re.search(pattern, self.expression.form) is not None

    def values(self, *type_oids: int) -> tuple[str, str] | None:
        """Returns our value and theirs, if both have the same one of these types."""
        ours, theirs = self.ours, self.theirs
        if ours.text is None or theirs.text is None or ours.type_oid != theirs.type_oid:
            return None
        return (ours.text, theirs.text) if ours.type_oid in type_oids else None


def numbers(text: str) -> list[Decimal | None]:
    """Reads a number, or an array of numbers."""
    elements = text.strip("{}").split(",")
    return [None if element in ("NULL", "") else Decimal(element) for element in elements]


def is_close(ours: Decimal | None, theirs: Decimal | None) -> bool:
    """Returns whether two numbers agree in the places that both show, and at least in 16 digits."""
    if ours is None or theirs is None:
        return ours is theirs
    their_place = Decimal(1).scaleb(int(theirs.as_tuple().exponent))
    place = max(LAST_PLACE, min(their_place, abs(theirs) / 10**15))
    return abs(EXACT.subtract(ours, theirs)) <= place


def all_close(values: tuple[str, str], tolerance: float) -> bool:
    """Returns whether two floats, or two arrays of them, agree within a relative tolerance."""
    ours, theirs = map(numbers, values)
    return len(ours) == len(theirs) and all(
        one is other
        if one is None or other is None
        else math.isclose(one, other, rel_tol=tolerance)
        for one, other in zip(ours, theirs, strict=True)
    )


def trailing_zeros(difference: Difference) -> bool:
    values = difference.values(NUMERIC, NUMERICS)
    return values is not None and numbers(values[0]) == numbers(values[1])


def places_of_numeric(difference: Difference) -> bool:
    values = difference.values(NUMERIC, NUMERICS)
    is_rounded = difference.has_form(r" [*/^] |^(power|sqrt|ln|log|exp)\(|AS NUMERIC")
    if values is None or not is_rounded:
        return False
    ours, theirs = map(numbers, values)
    if difference.has_form(r" \^ |^power\(") and len(ours) == 1:
        # PostgreSQL 15 rounds a power with an integer exponent to 16 places.
        one, other = ours[0], theirs[0]
        if one is not None and other is not None and abs(one - other) <= Decimal("1e-16"):
            return True
    return len(ours) == len(theirs) and all(map(is_close, ours, theirs, strict=True))


def last_digit_of_float(difference: Difference) -> bool:
    values = difference.values(FLOAT8, FLOATS)
    forms = r"^(cbrt|date_part|degrees|exp|ln|log10|power|sin)\(|AS FLOAT\[\]"
    if values is None or not difference.has_form(forms):
        return False
    return all_close(values, 1e-15)


def float_out_of_range(difference: Difference) -> bool:
    is_refused = re.match(r"22003 .*value out of range: (over|under)flow", difference.theirs.error)
    return bool(is_refused) and difference.ours.text in ("Infinity", "-Infinity", "0", "-0")


def function_of_special_float(difference: Difference) -> bool:
    is_special = any(operand.text in NOT_FINITE for operand in difference.operands)
    is_function = difference.has_form(r"^(sign|sin|power)\(|^\$numeric / \$float|^\$float / ")
    return is_special and is_function and difference.ours.text in NOT_FINITE


def milliseconds_of_sum(difference: Difference) -> bool:
    values = difference.values(TIMESTAMP)
    if values is None or not difference.has_form(r"^\$\w+ [+-] \$\w+$"):
        return False
    ours, theirs = map(datetime.fromisoformat, values)
    return ours.microsecond % 1000 == 0 and abs(ours - theirs) < timedelta(milliseconds=1)


def equal_intervals(difference: Difference) -> bool:
    values = difference.values(INTERVAL)
    if values is None or not difference.has_form(r"^(greatest|least)\("):
        return False
    return any(set(values) <= equal for equal in EQUAL_INTERVALS)


def order_of_null_elements(difference: Difference) -> bool:
    arrays = (operand.text or "" for operand in difference.operands)
    has_null = any(re.search(r"[{,]NULL[,}]", array) for array in arrays)
    orders = r"^\$floats [<>]=? |^(greatest|least)\(\$ints"
    return has_null and difference.has_form(orders) and not difference.theirs.error


def element_of_json_scalar(difference: Difference) -> bool:
    if not difference.has_form(r"^\$jsonb ->>? \$small") or difference.ours.text is not None:
        return False
    document, index = (operand.text or "" for operand in difference.operands)
    return not document.startswith(("[", "{")) and index in ("0", "-1")


def unneeded_operand(difference: Difference) -> bool:
    """An operand fails in PostgreSQL, and the result does not depend on it."""
    fails = any(operand.error for operand in difference.operands)
    if not fails or not difference.theirs.error:
        return False
    has_null = any(not operand.error and operand.text is None for operand in difference.operands)
    is_conditional = r"^CASE |^coalesce|\b(AND|OR|IN|OVERLAPS)\b|IS (NOT )?NULL|^\(\$int, "
    return has_null or difference.has_form(is_conditional)


def text_for_varchar(difference: Difference) -> bool:
    ours, theirs = difference.ours, difference.theirs
    return ours.text == theirs.text and (ours.type_oid, theirs.type_oid) == (TEXT, VARCHAR)


def numeral_beside_its_pattern(difference: Difference) -> bool:
    """The text has an exponent, more digits than the pattern, or a point that the pattern lacks."""
    if not difference.has_form(r"^to_number\("):
        return False
    text, pattern = re.findall(r"'([^']*)'", difference.expression.sql)
    digits = len(re.sub(r"\D", "", text.partition(".")[0]))
    room = len(re.sub(r"[^09]", "", pattern.partition(".")[0]))
    return "e" in text.lower() or digits > room or ("." in text and "." not in pattern)


def either_zero(difference: Difference) -> bool:
    has_minus_zero = any(operand.text == "-0" for operand in difference.operands)
    values = difference.values(FLOAT8, TEXT)
    if values is None or not difference.has_form(r"^(greatest|least|nullif|to_char)\("):
        return False
    return has_minus_zero and values[0].strip(" +-") == values[1].strip(" +-")


def formatted_tie(difference: Difference) -> bool:
    is_tie = any((operand.text or "").endswith("5") for operand in difference.operands[:1])
    return (
        is_tie
        and difference.has_form(r"^to_char\(\$(numeric|float)")
        and not difference.theirs.error
    )


def formatted_overflow(difference: Difference) -> bool:
    values = difference.values(TEXT)
    return (
        difference.has_form(r"^to_char\(")
        and values is not None
        and all("#" in text for text in values)
    )


def cast_of_mixed_elements(difference: Difference) -> bool:
    """The elements of the constructor have become floats before the cast."""
    values = difference.values(NUMERICS)
    if values is None or not difference.expression.sql.startswith("(CAST((ARRAY["):
        return False
    return difference.operands[0].type_oid in (REALS, FLOATS) and all_close(values, 1e-5)


def further_arguments(difference: Difference) -> bool:
    return any(message in difference.theirs.error for message in ACCEPTED_ERRORS)


RULES: dict[str, Callable[[Difference], bool]] = {
    "`numeric`: trailing zeros": trailing_zeros,
    "`numeric`: 18 places": places_of_numeric,
    "floats: the last digit": last_digit_of_float,
    "floats: equal zeros": either_zero,
    "floats: ties in to_char": formatted_tie,
    "`to_char`, `to_number`: overflow": formatted_overflow,
    "rows and arrays: casts": cast_of_mixed_elements,
    "floats: out of range": float_out_of_range,
    "floats: NaN and infinity": function_of_special_float,
    "`char(n)`, `name`: text": text_for_varchar,
    "`to_char`, `to_number`: other texts": numeral_beside_its_pattern,
    "`timestamp(p)`: sums": milliseconds_of_sum,
    "`interval`: equal lengths": equal_intervals,
    "rows and arrays: NULL elements": order_of_null_elements,
    "JSON scalars: elements": element_of_json_scalar,
    "errors: an unneeded operand": unneeded_operand,
    "errors: further arguments": further_arguments,
}


def listed_difference(difference: Difference) -> str | None:
    return next((name for name, applies in RULES.items() if applies(difference)), None)
