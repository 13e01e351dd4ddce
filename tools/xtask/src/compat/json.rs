//! The keys of JSON texts.

/// The path of each key in one or several values, as jq writes it: `[].partitions[].leader`.
pub(super) fn paths(text: &str) -> Vec<String> {
    let (mut paths, mut open, mut string) = (Vec::new(), Vec::new(), String::new());
    let mut chars = text.chars();
    while let Some(next) = chars.next() {
        match next {
            '[' => open.push("[]".to_owned()),
            '{' => open.push(String::new()),
            ']' | '}' => drop(open.pop()),
            '"' => string = rest_of_string(&mut chars),
            ':' => {
                open.pop();
                open.push(format!(".{string}"));
                paths.push(open.concat());
            }
            _ => {}
        }
    }
    paths
}

fn rest_of_string(chars: &mut std::str::Chars<'_>) -> String {
    let mut string = String::new();
    while let Some(next) = chars.next().filter(|next| *next != '"') {
        string.extend(if next == '\\' { chars.next() } else { Some(next) });
    }
    string
}
