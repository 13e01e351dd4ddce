//! `ottla token …`

use crate::connect::{Connect, block_on};
use crate::failure::Done;
use crate::output::{Json, Output, note, say, show, table, time};
use clap::{Args, Subcommand};
use client::DelegationToken;
use std::time::Duration;

/// `ottla token …`
#[derive(Debug, Subcommand)]
pub(crate) enum Token {
    /// Create a delegation token. Clients authenticate with SCRAM, using its id as the user name and its HMAC as the password.
    Create(Create),
    /// List tokens.
    List(List),
    /// Renew a token.
    Renew(Change),
    /// Expire a token, immediately or after a delay.
    Expire(Change),
}

/// `ottla token create`
#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The token's owner. Default: the user that creates it.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// Another user that may renew the token.
    #[arg(long, value_name = "USER")]
    renewer: Vec<String>,
    /// The maximum lifetime, such as 12h. Default: the brokers' delegation.token.max.lifetime.ms.
    #[arg(long, value_name = "TIME", value_parser = input::duration)]
    lifetime: Option<Duration>,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla token list`
#[derive(Debug, Args)]
pub(crate) struct List {
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

/// `ottla token renew` and `ottla token expire`
#[derive(Debug, Args)]
pub(crate) struct Change {
    /// The HMAC of the token.
    hmac: String,
    /// The time until the token expires, such as 12h.
    #[arg(long = "in", value_name = "TIME", value_parser = input::duration)]
    period: Option<Duration>,
    #[command(flatten)]
    connect: Connect,
}

impl Token {
    pub(crate) fn run(self) -> Done {
        match self {
            Self::Create(create) => block_on(create.run()),
            Self::List(list) => block_on(list.run()),
            Self::Renew(change) => block_on(change.renew()),
            Self::Expire(change) => block_on(change.expire()),
        }
    }
}

impl Create {
    async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let created = admin.create_delegation_token(self.owner.as_deref(), &self.renewer, self.lifetime);
        print(self.output, &[created.await?])?;
        note("Java clients also need tokenauth=true in sasl.jaas.config.");
        Ok(())
    }
}

impl List {
    async fn run(self) -> Done {
        print(self.output, &self.connect.admin()?.delegation_tokens().await?)
    }
}

impl Change {
    async fn renew(self) -> Done {
        let expires = self.connect.admin()?.renew_delegation_token(&self.hmac, self.period).await?;
        say(&format!("expires at {}", time(expires)))
    }

    async fn expire(self) -> Done {
        let expires = self.connect.admin()?.expire_delegation_token(&self.hmac, self.period).await?;
        say(&format!("expires at {}", time(expires)))
    }
}

fn print(output: Output, tokens: &[DelegationToken]) -> Done {
    let row = |token: &DelegationToken| {
        vec![
            token.id.clone(),
            token.owner.clone(),
            token.renewers.join(","),
            time(token.expires),
            time(token.renewable_until),
            token.password.expose_text().to_owned(),
        ]
    };
    let json = |token: &DelegationToken| {
        Json::Object(vec![
            ("id", token.id.as_str().into()),
            ("hmac", token.password.expose_text().into()),
            ("owner", token.owner.as_str().into()),
            ("requester", token.requester.as_str().into()),
            ("renewers", token.renewers.iter().map(String::as_str).collect()),
            ("expires", time(token.expires).into()),
            ("renewable_until", time(token.renewable_until).into()),
        ])
    };
    let columns = ["id", "owner", "renewers", "expires", "renewable until", "hmac"];
    show(output, || table(&columns, tokens.iter().map(row)), || tokens.iter().map(json).collect())
}
