"""Column types and their edge values, as SQL literals."""

from random import Random

DEFINITIONS = """
    CREATE TYPE mood AS ENUM ('sad', 'it''s "ok"', 'NULL', '', 'renamed 0');
    CREATE DOMAIN positive AS integer CHECK (VALUE > 0);
    CREATE DOMAIN required AS integer NOT NULL;
    CREATE TYPE pair AS (n positive, "the text" text);
"""
FLOATS = ["0", "-0", "0.1", "NaN", "Infinity", "-Infinity", "1234567.891"]
DATES = ["infinity", "-infinity", "0001-01-01", "0044-03-15 BC", "2000-02-29", "12345-06-07"]
JSON = ['{"b": 1,  "a": [1.10, null], "b": 2}', "null", '"text"', "1e40", "[]", '"\\ud83c\\udf89\\n"']
VALUES = {
    "smallint": ["0", "-32768", "32767"],
    "integer": ["1", "-2147483648", "2147483647"],
    "bigint": ["9007199254740993", "-9223372036854775808", "9223372036854775807"],
    "real": [*FLOATS, "3.4028235e38", "1e-45"],
    "float8": [*FLOATS, "1.7976931348623157e308", "5e-324", "0.30000000000000004"],
    "numeric": ["1.0", "1.00", "NaN", "Infinity", "-1e-60", "9" * 70],
    "numeric(12,2)": ["0", "-0.01", "9999999999.99", "NaN"],
    "money": ["0.01", "-92233720368547758.08"],
    "boolean": ["t", "f"],
    "text": ["", " ", "NULL", "\\N", "\\.", "a\tb\r\nc\x01", "'); DROP TABLE journal; --", '{"Zoë", 🎉}\\'],
    "varchar(10)": ["", "ten chars ", "ßßßßßßßßßß"],
    "char(4)": ["", "a", "abcd"],
    "bytea": ["", "\\x00", "\\x5c00ff27"],
    "date": DATES,
    "timestamp": [*DATES, "1969-12-31 23:59:59.999999"],
    "timestamptz": [*DATES, "9999-12-31 23:59:59-05", "1883-01-02 03:04:05.000006+05:45"],
    "time": ["00:00", "24:00", "12:34:56.789012"],
    "timetz": ["01:02:03+15:59", "24:00-08"],
    "interval": ["0", "1 mon", "30 days", "-1 day -02:00", "-1 year 2 days -00:00:00.000001"],
    "uuid": ["00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "inet": ["192.0.2.1", "2001:db8::1/64"],
    "bit(3)": ["000", "101"],
    "varbit": ["", "0010"],
    "json": JSON,
    "jsonb": JSON,
    "xml": ["<a b='c'>&amp;</a>", "text"],
    "point": ["(0.1,-1e300)", "(NaN,0)"],
    "tsvector": ["", "a:1A 'b c':2"],
    "tstzrange": ["empty", "[2020-01-02,infinity)", "(,)"],
    "int4multirange": ["{}", "{[1,3),[7,)}"],
    "mood": ["sad", 'it\'s "ok"', "NULL", ""],
    "positive": ["1", "2147483647"],
    "pair": ["(,)", '(1,"")', '(2,"a,""b"" \\\\")'],
    "integer[]": ["{}", "{1,NULL}", "{{1,2},{3,4}}", "[0:1]={5,6}"],
    "float8[]": ["{NaN,-0,0.1,-Infinity}"],
    "text[]": ["{}", '{"",NULL,"NULL","a,b","{\\"}\\\\"," "}'],
    "bytea[]": ['{"\\\\x00ff",NULL,""}'],
    "jsonb[]": ['{"{\\"a\\": 1}","null",NULL,"[1]"}'],
    "timestamptz[]": ['{infinity,"2020-01-02 03:04:05.6+07"}'],
    "mood[]": ['{sad,"NULL",NULL}'],
    "pair[]": ['{"(1,a)","(,)",NULL}'],
    "box[]": ["{(1,1),(0,0);(3,3),(2,2)}"],
}
WITHOUT_EQUALITY = {"json", "xml", "point", "box[]"}
# The forms of values that are stored out of line (TOAST), around random hexadecimal digits.
LARGE = {"text": "%s", "bytea": "\\x%s", "jsonb": '["%s"]', "text[]": "{a,%s}"}
# Types that only a migration introduces, with values that the previous type cannot hold.
WIDE_VALUES = {"varchar(20)": ["twenty characters..."], "numeric(16,2)": ["1e13"], "numeric(20,4)": ["0.0049"]}
WIDER = {
    "smallint": "integer",
    "integer": "bigint",
    "bigint": "numeric",
    "real": "float8",
    "varchar(10)": "varchar(20)",
    "numeric(12,2)": "numeric(16,2)",
    "numeric(16,2)": "numeric(20,4)",
    "date": "timestamp",
    "timestamp": "timestamptz",
    "json": "jsonb",
}


def draw_type(random: Random, *, needs_equality: bool) -> str:
    types = [*VALUES, *LARGE, *LARGE, "mood", "varchar(10)", "numeric(12,2)"]
    return random.choice([name for name in types if not (needs_equality and name in WITHOUT_EQUALITY)])


def draw_value(random: Random, type_name: str) -> str:
    if random.random() < 0.15:
        return "NULL"
    if type_name in LARGE and random.random() < 0.3:
        return literal(LARGE[type_name] % random.randbytes(3_000).hex())
    if type_name == "mood" and random.random() < 0.5:
        # Migrations add the first label and rename the last.
        return f"enum_{random.choice(['first', 'last'])}(NULL::mood)"
    return literal(random.choice((VALUES | WIDE_VALUES)[type_name]))


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
