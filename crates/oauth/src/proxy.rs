//! Which proxy a request uses. As in curl, each variable holds for its own scheme; the HTTP library would use any of them.

use ureq::{Proxy, ProxyProtocol};

/// The proxy for a URL. `variable` looks up the environment. Only HTTP proxies count.
pub(crate) fn for_url(url: &str, variable: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
    let get = |name: &str| {
        let names = [name.to_owned(), name.to_ascii_uppercase()];
        names.iter().find_map(|name| variable(name).filter(|value| !value.is_empty()))
    };
    let own = if url.starts_with("https:") { "https_proxy" } else { "http_proxy" };
    let named = Proxy::new(&get(own).or_else(|| get("all_proxy"))?).ok();
    let named =
        named.filter(|proxy| matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https))?;
    // Only the builder takes exceptions.
    let mut proxy = Proxy::builder(named.protocol()).host(named.host()).port(named.port());
    if let Some(user) = named.username() {
        proxy = proxy.username(user).password(named.password().unwrap_or_default());
    }
    for host in get("no_proxy").unwrap_or_default().split(',').map(str::trim).filter(|host| !host.is_empty())
    {
        proxy = proxy.no_proxy(host).no_proxy(&format!(".{host}"));
    }
    proxy.build().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &str) -> Option<String> {
        let variable = |name: &str| {
            variables.split(';').find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        };
        let proxy = for_url(url, variable).filter(|proxy| !proxy.is_no_proxy(&url.parse().unwrap()))?;
        Some(format!("{}@{}:{}", proxy.password().unwrap_or_default(), proxy.host(), proxy.port()))
    }

    #[test]
    fn each_variable_holds_for_its_own_scheme() {
        for (url, variables, expected) in [
            ("http://a.test", "HTTPS_PROXY=p:1", None),
            ("https://a.test", "HTTP_PROXY=p:1;http_proxy=p:1", None),
            ("https://a.test", "HTTPS_PROXY=http://u:b%40c@p:1;ALL_PROXY=q:2", Some("b@c@p:1")),
            ("http://a.test", "http_proxy=;ALL_PROXY=q:2", Some("@q:2")),
            ("http://b.a.test", "http_proxy=p:1;NO_PROXY=x, a.test", None),
            ("http://ba.test", "http_proxy=p:1;NO_PROXY=x, a.test", Some("@p:1")),
            ("http://a.test", "ALL_PROXY=socks5://p:1", None),
        ] {
            assert_eq!(proxy(url, variables).as_deref(), expected, "{url} {variables}");
        }
    }
}
