//! Expands the `macro_rules!` of a file, because public types and methods come from them. Only the first rule of a macro
//! is used, and a repetition must end where its group ends or where it stops matching.

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::ToTokens as _;
use std::collections::BTreeMap;
use syn::parse::discouraged::Speculative as _;
use syn::parse::{ParseStream, Parser as _};

/// A part of a pattern or of a template.
enum Part {
    Token(TokenTree),
    Group(Delimiter, Vec<Part>),
    /// The name, and in a pattern the kind of fragment.
    Variable(String, String),
    /// With its separator.
    Repetition(Vec<Part>, Option<TokenTree>),
}

#[derive(Clone)]
enum Binding {
    One(TokenStream),
    Many(Vec<Binding>),
}

type Bindings = BTreeMap<String, Binding>;

/// What a call with `input` expands to, for a macro with these rules.
pub(super) fn expand(rules: &TokenStream, input: &TokenStream) -> syn::Result<TokenStream> {
    let mut groups = rules.clone().into_iter().filter_map(|token| match token {
        TokenTree::Group(group) => Some(group.stream()),
        TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_) => None,
    });
    let pattern = parts(groups.next().unwrap_or_default(), true);
    let template = parts(groups.next().unwrap_or_default(), false);
    let bindings = (|input: ParseStream<'_>| bind(&pattern, input)).parse2(input.clone())?;
    Ok(fill(&template, &bindings))
}

fn parts(tokens: TokenStream, is_pattern: bool) -> Vec<Part> {
    let is_operator = |token: &TokenTree| matches!(token.to_string().as_str(), "*" | "+" | "?");
    let (mut tokens, mut found) = (tokens.into_iter(), Vec::new());
    while let Some(token) = tokens.next() {
        found.push(match token {
            TokenTree::Punct(punct) if punct.as_char() == '$' => match tokens.next() {
                Some(TokenTree::Group(group)) => {
                    let separator = tokens.next().filter(|token| !is_operator(token));
                    if separator.is_some() {
                        tokens.next();
                    }
                    Part::Repetition(parts(group.stream(), is_pattern), separator)
                }
                name => {
                    let kind = if is_pattern { tokens.nth(1) } else { None };
                    Part::Variable(name.to_token_stream().to_string(), kind.to_token_stream().to_string())
                }
            },
            TokenTree::Group(group) => Part::Group(group.delimiter(), parts(group.stream(), is_pattern)),
            TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_) => Part::Token(token),
        });
    }
    found
}

fn bind(pattern: &[Part], input: ParseStream<'_>) -> syn::Result<Bindings> {
    let mut bindings = Bindings::new();
    for part in pattern {
        match part {
            Part::Token(token) => expect(token, input)?,
            Part::Group(_, inner) => {
                let group: Group = input.parse()?;
                bindings.extend((|input: ParseStream<'_>| bind(inner, input)).parse2(group.stream())?);
            }
            Part::Variable(name, kind) => {
                bindings.insert(name.clone(), Binding::One(fragment(kind, input)?));
            }
            Part::Repetition(inner, separator) => {
                let rounds = repeat(inner, separator.as_ref(), input);
                for name in variables(inner) {
                    let each = rounds.iter().filter_map(|round| round.get(name).cloned());
                    bindings.insert(name.clone(), Binding::Many(each.collect()));
                }
            }
        }
    }
    Ok(bindings)
}

fn expect(token: &TokenTree, input: ParseStream<'_>) -> syn::Result<()> {
    let is_same = input.parse::<TokenTree>()?.to_string() == token.to_string();
    if is_same { Ok(()) } else { Err(input.error(format!("expected {token}"))) }
}

fn fragment(kind: &str, input: ParseStream<'_>) -> syn::Result<TokenStream> {
    Ok(match kind {
        "expr" => input.parse::<syn::Expr>()?.to_token_stream(),
        "ident" => input.parse::<syn::Ident>()?.to_token_stream(),
        "literal" => input.parse::<syn::Lit>()?.to_token_stream(),
        "meta" => input.parse::<syn::Meta>()?.to_token_stream(),
        "ty" => input.parse::<syn::Type>()?.to_token_stream(),
        _ => return Err(input.error(format!("fragments of the kind `{kind}` are not supported"))),
    })
}

fn repeat(pattern: &[Part], separator: Option<&TokenTree>, input: ParseStream<'_>) -> Vec<Bindings> {
    let mut rounds = Vec::new();
    while !input.is_empty() {
        let ahead = input.fork();
        let separated =
            separator.filter(|_| !rounds.is_empty()).map_or(Ok(()), |token| expect(token, &ahead));
        let Ok(round) = separated.and_then(|()| bind(pattern, &ahead)) else { break };
        input.advance_to(&ahead);
        rounds.push(round);
    }
    rounds
}

fn variables(parts: &[Part]) -> Vec<&String> {
    let of_part = |part| match part {
        &Part::Token(_) => Vec::new(),
        Part::Variable(name, _) => vec![name],
        Part::Group(_, inner) | Part::Repetition(inner, _) => variables(inner),
    };
    parts.iter().flat_map(of_part).collect()
}

fn fill(template: &[Part], bindings: &Bindings) -> TokenStream {
    let mut tokens = TokenStream::new();
    for part in template {
        match part {
            Part::Token(token) => token.to_tokens(&mut tokens),
            Part::Group(delimiter, inner) => {
                Group::new(*delimiter, fill(inner, bindings)).to_tokens(&mut tokens)
            }
            Part::Variable(name, _) => match bindings.get(name) {
                Some(Binding::One(fragment)) => fragment.to_tokens(&mut tokens),
                Some(Binding::Many(_)) | None => tokens.extend(name.parse::<TokenStream>()),
            },
            Part::Repetition(inner, separator) => {
                for (index, round) in (0..).map_while(|index| Some((index, round(inner, bindings, index)?))) {
                    separator.as_ref().filter(|_| index > 0).to_tokens(&mut tokens);
                    tokens.extend(fill(inner, &round));
                }
            }
        }
    }
    tokens
}

/// The bindings within one round of a repetition.
fn round(template: &[Part], bindings: &Bindings, index: usize) -> Option<Bindings> {
    let (mut round, mut repeats) = (Bindings::new(), false);
    for name in variables(template) {
        match bindings.get(name) {
            Some(Binding::Many(each)) => {
                repeats = true;
                round.insert(name.clone(), each.get(index)?.clone());
            }
            Some(one @ Binding::One(_)) => drop(round.insert(name.clone(), one.clone())),
            None => {}
        }
    }
    repeats.then_some(round)
}
