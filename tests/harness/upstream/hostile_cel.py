"""Calls of library functions on input chosen to hurt, for the tests and for `bench cel`.

Texts and lists here are as large as the cost limit lets an expression build them, and larger. Upstream would
run out of memory on some of them; ours is an error then.
"""

BIG = 2_000_000


def large_object() -> dict[str, object]:
    return {
        "a": "a" * BIG,
        "digits": "9" * BIG,
        "dots": "1." * (BIG // 2),
        "colons": "1:" * (BIG // 2),
        "percent": "http://h/" + "%41" * (BIG // 3),
        "query": "http://h/?" + "a=b&" * (BIG // 4),
        "units": "0h" * (BIG // 2),
        "dashes": "a" + "-" * BIG,
        "list": list(range(10_000)),
        "words": ["a" * 1000] * 10_000,
    }


#: Each expression with a part of its error, or None if it has a value.
ENDS = {
    'object.a.replace("a", object.a).size()': "too large",
    'object.a.replace("", object.a).size()': "too large",
    "object.words.map(w, object.a).join(object.a).size()": "too large",
    '"%s%s%s%s".format([object.words, object.words, object.a, object.a]).size()': "too large",
    'lists.range(4000).map(i, "%s".format([object.a])).size()': "too large",
    'lists.range(3000).map(i, object.words[0].replace("a", object.words[0])).size()': "too large",
    "lists.range(9223372036854775807).size()": "exceeds maximum",
    "lists.range(100000000).size()": "exceeds maximum",
    "lists.range(900000).reverse().size()": "cost limit exceeded",
    "(object.list + object.list).sort().size()": None,
    "object.list.distinct().size()": "cost limit exceeded",
    "object.list.map(x, object.list).flatten().size()": "too large",
    'object.a.lastIndexOf("aaab")': None,
    'object.a.lastIndexOf(object.a + "b")': None,
    'object.a.indexOf(object.a.substring(1000000) + "b")': None,
    'object.a.split("").size()': None,
    "object.a.lowerAscii().upperAscii().trim().size()": None,
    'object.a.find("(a*)*b")': None,
    'object.a.findAll("a").size()': "more than 262144 matches",
    'object.a.findAll("a*").size()': None,
    'object.a.matches("(a|aa)+$")': None,
    "isURL(object.a) || isURL(object.percent) || isURL(object.query)": None,
    "url(object.percent).getEscapedPath().size()": None,
    "[url(object.query)].map(u, lists.range(1000).map(i, u.getQuery().size())).size()": None,
    "isIP(object.dots) || isIP(object.colons) || isIP(object.a) || isCIDR(object.dots)": None,
    "isQuantity(object.digits)": None,
    "quantity(object.digits).add(1).isInteger()": "too many digits",
    'quantity("1e9999999").isGreaterThan(quantity("1e-9999999"))': None,
    'quantity("1e9999999").add(quantity("1"))': "too far apart",
    'quantity("1E999999999999999999").add(1)': None,
    "isSemver(object.dots) || isSemver(object.digits)": None,
    "duration(object.units)": "type conversion error",
    "timestamp(object.digits)": "type conversion error",
    "int(object.digits)": "type conversion error",
    "double(object.digits)": "type conversion error",
    "format.dns1123Subdomain().validate(object.dashes).hasValue()": "cost limit exceeded",
    'format.dns1123Label().validate(object.a.substring(0, 9000) + "!").hasValue()': None,
    "format.byte().validate(object.digits.substring(0, 9000)).hasValue()": None,
    "strings.quote(object.a).size()": None,
    '"%.1000000f".format([1.0]).size()': None,
    '"%.999999999f".format([1.0]).size()': None,
    '"%.65535e".format([1.0]).size()': None,
    "sets.equivalent(object.list, object.list)": "cost limit exceeded",
    "object.list.sum() + object.list.max() + object.list.indexOf(-1)": None,
    'object.words.includes("b")': "cost limit exceeded",
}
