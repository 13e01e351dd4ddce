//! Flink's syntax of types.

use crate::NESTING_MAX;
use crate::types::{self, DIGITS_MAX, PLAIN};
use arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion_sql::sqlparser::dialect::GenericDialect;
use datafusion_sql::sqlparser::parser::{Parser, ParserError};
use datafusion_sql::sqlparser::tokenizer::Token;

type Parsed<T> = Result<T, ParserError>;

/// The inverse of [`types::name`].
pub fn parse_name(name: &str) -> crate::Result<DataType> {
    Ok(parse(&mut Parser::new(&GenericDialect).try_with_sql(name)?, 0)?)
}

/// The type of a declared column. As in Flink by default, a length does not restrict its values.
pub fn parse_column(parser: &mut Parser<'_>) -> Parsed<DataType> {
    for (name, data_type) in
        [("VARCHAR", DataType::Utf8), ("CHAR", DataType::Utf8), ("VARBINARY", DataType::Binary)]
    {
        if words(parser, &[name]) {
            return parameters(parser).map(|_| data_type);
        }
    }
    parse(parser, 0)
}

/// Parses a type that is nested in `depth` others.
pub fn parse(parser: &mut Parser<'_>, depth: usize) -> Parsed<DataType> {
    let (data_type, closed) = parse_nested(parser, depth)?;
    if closed { parser.expected("a single >", parser.get_current_token().clone()) } else { Ok(data_type) }
}

/// Also returns whether the type ends with a `>>`, which closes the type around it too.
fn parse_nested(parser: &mut Parser<'_>, depth: usize) -> Parsed<(DataType, bool)> {
    if depth > NESTING_MAX {
        return Err(ParserError::RecursionLimitExceeded);
    }
    let (data_type, is_closed) = if words(parser, &["ARRAY"]) {
        parser.expect_token(&Token::Lt)?;
        let (element, is_closed) = parse_nested(parser, depth + 1)?;
        (types::array(element), is_closed)
    } else if words(parser, &["MAP"]) {
        parser.expect_token(&Token::Lt)?;
        let key = parser.peek_token();
        if parse(parser, depth + 1)? != DataType::Utf8 {
            return parser.expected("STRING as the key of a MAP", key);
        }
        parser.expect_token(&Token::Comma)?;
        let (value, is_closed) = parse_nested(parser, depth + 1)?;
        (types::map(value), is_closed)
    } else if words(parser, &["ROW"]) {
        let is_parenthesized = parser.consume_token(&Token::LParen);
        if !is_parenthesized {
            parser.expect_token(&Token::Lt)?;
        }
        let (row, is_closed) = fields(parser, depth + 1)?;
        if is_parenthesized {
            return parser.expect_token(&Token::RParen).map(|_| (row, false));
        }
        (row, is_closed)
    } else {
        return Ok((scalar(parser)?, false));
    };
    let closes_outer = !is_closed && parser.consume_token(&Token::ShiftRight);
    if !is_closed && !closes_outer {
        parser.expect_token(&Token::Gt)?;
    }
    Ok((data_type, closes_outer))
}

fn fields(parser: &mut Parser<'_>, depth: usize) -> Parsed<(DataType, bool)> {
    let mut fields: Vec<Field> = Vec::new();
    loop {
        let (token, name) = (parser.peek_token(), parser.parse_identifier()?.value);
        if fields.iter().any(|field| *field.name() == name) {
            return parser.expected("a field name that the ROW does not have yet", token);
        }
        let (data_type, is_closed) = parse_nested(parser, depth)?;
        fields.push(Field::new(name, data_type, true));
        if is_closed || !parser.consume_token(&Token::Comma) {
            return Ok((DataType::Struct(fields.into()), is_closed));
        }
    }
}

fn scalar(parser: &mut Parser<'_>) -> Parsed<DataType> {
    let start = parser.peek_token();
    if words(parser, &["DOUBLE", "PRECISION"]) {
        return Ok(DataType::Float64);
    }
    if let Some((_, plain)) = PLAIN.iter().find(|(name, _)| words(parser, &[name])) {
        if parser.peek_token().token == Token::LParen {
            return parser.expected("a type without a length, such as STRING", start);
        }
        return Ok(plain.clone());
    }
    if ["DECIMAL", "DEC", "NUMERIC"].iter().any(|name| words(parser, &[name])) {
        let numbers = parameters(parser)?;
        let (precision, scale) =
            (numbers.first().copied().unwrap_or(10), numbers.get(1).copied().unwrap_or(0));
        if !(1..=DIGITS_MAX).contains(&precision) || scale > precision || numbers.len() > 2 {
            return parser.expected("a precision from 1 to 38, and a scale up to the precision", start);
        }
        return Ok(DataType::Decimal128(precision, scale.cast_signed()));
    }
    let is_ltz = words(parser, &["TIMESTAMP_LTZ"]);
    if !is_ltz && !words(parser, &["TIMESTAMP"]) {
        let known = "BOOLEAN, an integer type, FLOAT, DOUBLE, DECIMAL, STRING, BYTES, DATE, TIMESTAMP, TIMESTAMP_LTZ, ARRAY, MAP or ROW";
        return parser.expected(known, start);
    }
    let unit = match parameters(parser)?[..] {
        [0] => TimeUnit::Second,
        [3] => TimeUnit::Millisecond,
        [6] | [] => TimeUnit::Microsecond,
        _ => return parser.expected("a timestamp with the precision 0, 3 or 6", start),
    };
    let is_ltz = is_ltz
        || (!words(parser, &["WITHOUT", "TIME", "ZONE"])
            && words(parser, &["WITH", "LOCAL", "TIME", "ZONE"]));
    Ok(types::timestamp(unit, is_ltz))
}

fn parameters(parser: &mut Parser<'_>) -> Parsed<Vec<u8>> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(Vec::new());
    }
    let numbers = parser.parse_comma_separated(Parser::parse_literal_uint)?;
    parser.expect_token(&Token::RParen)?;
    Ok(numbers.into_iter().map(|number| u8::try_from(number).unwrap_or(u8::MAX)).collect())
}

/// Consumes these words if they are next. Unlike sqlparser's keywords, they include Flink's.
pub fn words(parser: &mut Parser<'_>, words: &[&str]) -> bool {
    let is_next = words.iter().enumerate().all(|(index, expected)| {
        matches!(&parser.peek_nth_token_ref(index).token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(expected))
    });
    if is_next {
        words.iter().for_each(|_| parser.advance_token());
    }
    is_next
}
