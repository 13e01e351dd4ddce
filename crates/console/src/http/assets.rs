//! The files of the pages, compressed when the program is built.

include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// What pages may do: load files of this origin, and nothing else (`docs/operating/console.md`).
pub const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

/// A file of the pages.
#[derive(Clone, Copy, Debug)]
pub struct File {
    name: &'static str,
    /// As it is.
    pub plain: &'static [u8],
    /// Compressed.
    pub gzip: &'static [u8],
}

impl File {
    /// The media type.
    #[must_use]
    pub fn content_type(&self) -> &'static str {
        match self.name.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            Some("woff2") => "font/woff2",
            Some(_) | None => "text/plain; charset=utf-8",
        }
    }

    /// Whether browsers may keep it for ever, because its address changes with it.
    #[must_use]
    pub fn is_immutable(&self) -> bool {
        self.name != INDEX
    }

    /// Identifies its content.
    #[must_use]
    pub fn etag(&self) -> String {
        format!("\"{VERSION}\"")
    }
}

/// The page that all addresses below `/ui/` show.
const INDEX: &str = "index.html";

/// The file at a path below `/ui/`. Files are below `/ui/a/VERSION/`; every other path is a page. `None` if there is no such
/// file. A page of another version gets the files of this one, and offers to load itself again.
#[must_use]
pub fn file(path: &str) -> Option<&'static File> {
    let name = match path.strip_prefix("/ui/a/") {
        Some(rest) => rest.split_once('/')?.1,
        None => INDEX,
    };
    FILES.iter().find(|file| file.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_shows_the_page_and_the_page_names_its_files() {
        let page = file("/ui/topics/a/messages").unwrap();
        assert!(!page.is_immutable());
        let text = std::str::from_utf8(page.plain).unwrap();
        let named: Vec<&str> = text.split('"').filter(|part| part.starts_with("/ui/a/")).collect();
        assert!(named.len() > 3 && named.iter().all(|path| path.contains(VERSION)), "{named:?}");
        for path in named {
            assert!(file(path).is_some_and(File::is_immutable), "{path}");
        }
        assert!(file("/ui/a/1/missing.js").is_none() && file("/ui/a/x").is_none());
    }

    #[test]
    fn the_pages_are_small() {
        let all: usize = FILES.iter().map(|file| file.gzip.len()).sum();
        // Only the SQL page loads these files, which `tests/sql.mjs` checks.
        let is_sql = |file: &&File| file.name.starts_with("sql/") || file.name == "pages/sql.js";
        let sql: usize = FILES.iter().filter(is_sql).map(|file| file.gzip.len()).sum();
        assert!(all - sql < 150_000, "{} bytes without the SQL page", all - sql);
        assert!(sql < 30_000, "{sql} bytes for the SQL page");
    }
}
