//! Rewrites the syntax that sqlparser lacks into tokens that it parses: hints, and the subquery and `WITHIN` of a pattern.
//!
//! The new tokens are names in double quotes, which a statement cannot contain.

use crate::{Error, Result};
use datafusion_sql::sqlparser::ast::Ident;
use datafusion_sql::sqlparser::keywords::Keyword;
use datafusion_sql::sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};

/// Whether a name stands for a hint after a table's name, or for `WITHIN` among the definitions of a pattern.
pub(crate) fn is_synthetic(name: &Ident) -> bool {
    name.quote_style == Some('"')
}

/// The table function that stands for a subquery before `MATCH_RECOGNIZE`.
pub(crate) const SUBQUERY: &str = "\"SUBQUERY\"";

/// The text of a hint.
pub(super) fn hint(token: &Token) -> Option<&str> {
    let Token::Whitespace(Whitespace::MultiLineComment(comment)) = token else { return None };
    comment.strip_prefix('+').map(str::trim)
}

/// Also returns a warning for each hint without an effect.
pub(super) fn rewritten(tokens: &[TokenWithSpan]) -> Result<(Vec<TokenWithSpan>, Vec<String>)> {
    let (mut all, mut warnings, mut within) = (Vec::<TokenWithSpan>::new(), Vec::new(), None);
    let is = |token: &Token, keyword| matches!(token, Token::Word(word) if word.keyword == keyword);
    for one @ TokenWithSpan { token, span } in tokens {
        let here = |token| TokenWithSpan { token, span: *span };
        if is(token, Keyword::MATCH_RECOGNIZE)
            && let Some((open, close)) = last_subquery(&all)
        {
            let span = all[open].span;
            all.insert(close, all[close].clone());
            all.splice(
                open..open,
                [Token::make_word("SUBQUERY", Some('"')), Token::LParen]
                    .map(|token| TokenWithSpan { token, span }),
            );
        }
        match hint(token).map(|text| (text, text.to_uppercase())) {
            Some((text, _)) if text.split('\'').any(input::sql_options::is_secret) => {
                return Err(
                    Error::new("a hint is stored as it is: put secret options into CREATE TABLE").at(*span)
                );
            }
            Some((text, upper)) if upper.starts_with("OPTIONS") => {
                all.extend([Token::Period, Token::make_word(text, Some('"'))].map(here))
            }
            Some((_, upper)) if ["STATE_TTL", "RETRY", "OPTIONS"].iter().any(|word| upper.contains(word)) => {
                return Err(Error::new("this hint is not supported: expected OPTIONS(…) or a join strategy; SET 'table.exec.state.ttl' applies to a whole job").at(*span));
            }
            Some((text, _)) => warnings.push(format!("the hint {text} has no effect")),
            None => all.push(one.clone()),
        }
        if is(token, Keyword::INTERVAL) && all.len() > 1 && is(&all[all.len() - 2].token, Keyword::WITHIN) {
            within = Some(all.len() - 2);
        } else if let Some(at) = within.take_if(|_| is(token, Keyword::DEFINE)) {
            all.last_mut().into_iter().for_each(|define| define.token = Token::Comma);
            all.splice(
                at..=at,
                [token.clone(), Token::make_word("WITHIN", Some('"')), Token::make_keyword("AS")].map(here),
            );
        }
    }
    Ok((all, warnings))
}

/// The parentheses of a subquery that only an alias follows.
fn last_subquery(tokens: &[TokenWithSpan]) -> Option<(usize, usize)> {
    let keyword =
        |at: usize| if let Token::Word(word) = &tokens[at].token { Some(word.keyword) } else { None };
    let close = (0..tokens.len()).rev().take(3).find(|at| keyword(*at).is_none()).filter(|at| {
        tokens[*at].token == Token::RParen && (at + 3 > tokens.len() || keyword(at + 1) == Some(Keyword::AS))
    })?;
    let mut depth = 0;
    let open = tokens[..=close].iter().rposition(|one| {
        depth += i32::from(one.token == Token::RParen) - i32::from(one.token == Token::LParen);
        depth == 0
    })?;
    matches!(keyword(open + 1), Some(Keyword::SELECT | Keyword::WITH)).then_some((open, close))
}
