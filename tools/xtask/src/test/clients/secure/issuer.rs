//! An issuer of tokens (OAUTHBEARER).

use crate::shell::root;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

/// The program `tests/interop/secure/issuer.py`.
pub(super) struct Issuer {
    child: Child,
    url: String,
}

impl Issuer {
    pub(super) fn start() -> Result<Self, String> {
        let failed = |error: std::io::Error| format!("the issuer of tokens cannot be started: {error}");
        let mut command = Command::new("python3");
        command.arg("tests/interop/secure/issuer.py").current_dir(root()).stdout(Stdio::piped());
        let mut child = command.spawn().map_err(failed)?;
        let output = child.stdout.take().ok_or("no output")?;
        let mut issuer = Self { child, url: String::new() };
        BufReader::new(output).read_line(&mut issuer.url).map_err(failed)?;
        issuer.url.truncate(issuer.url.trim_end().len());
        Ok(issuer)
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// The settings of a node that accepts its tokens.
    pub(super) fn settings(&self) -> Vec<String> {
        let url = &self.url;
        vec![
            format!("sasl.oauthbearer.jwks.endpoint.url={url}/keys"),
            format!("sasl.oauthbearer.expected.issuer={url}"),
            "sasl.oauthbearer.expected.audience=kafka".to_owned(),
        ]
    }
}

impl Drop for Issuer {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
