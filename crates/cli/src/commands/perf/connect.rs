//! `ottla perf connect`

use super::progress::{Run, now};
use super::report::Tally;
use crate::connect::{Connect, block_on};
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, show, table};
use clap::Args;
use client::ClusterSettings;
use std::time::Duration;

/// `ottla perf connect`
#[derive(Debug, Args)]
pub(crate) struct Logins {
    /// The number of concurrent clients, each of which reconnects in a loop.
    #[arg(short, long, default_value_t = 4)]
    clients: usize,
    /// How long to measure, such as 30s or 5m. A bare number is seconds.
    #[arg(short, long, default_value = "10s", value_parser = input::seconds)]
    duration: Duration,
    /// How long to run before measuring.
    #[arg(short, long, default_value = "2s", value_parser = input::seconds)]
    warm_up: Duration,
    #[arg(long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl Logins {
    pub(crate) fn run(self) -> Done {
        let run = Run::new(self.warm_up, self.duration);
        let tallies = std::thread::scope(|scope| {
            run.show_progress(scope);
            let client = || scope.spawn(|| connect(&run, &self.connect.settings()?));
            let clients: Vec<_> = (0..self.clients.max(1)).map(|_| client()).collect();
            let ended = |_| Failure::failed("a client has ended early");
            clients.into_iter().map(|client| client.join().map_err(ended)?).collect::<Done<Vec<_>>>()
        })?;
        let mut total = Tally::new()?;
        tallies.iter().for_each(|tally| total.add(tally));
        self.tell(&run, &total)
    }

    #[expect(clippy::cast_precision_loss, reason = "figures for people; 53 bits are enough")]
    fn tell(&self, run: &Run, total: &Tally) -> Done {
        let seconds = run.measured().as_secs_f64().max(1e-9);
        let per_second = total.records as f64 / seconds;
        let micros = |quantile| total.latency.value_at_quantile(quantile) as f64 / 1e3;
        let text = || {
            let millis = |quantile| format!("{:.2} ms", micros(quantile) / 1e3);
            let row = vec![total.records.to_string(), format!("{per_second:.0}"), millis(0.5), millis(0.99)];
            table(&["connections", "per second", "p50", "p99"], [row])
        };
        let json = || {
            Json::Object(vec![
                ("connections", total.records.into()),
                ("connections_per_second", per_second.into()),
                ("p50_microseconds", micros(0.5).into()),
                ("p99_microseconds", micros(0.99).into()),
            ])
        };
        show(self.output, text, json)?;
        match &total.complaint {
            Some(complaint) => {
                Err(Failure::failed(format!("{} connections failed: {complaint}", total.errors)))
            }
            None => Ok(()),
        }
    }
}

/// Connects, logs in and disconnects until the run is over. The broker does all of its part each time.
fn connect(run: &Run, settings: &ClusterSettings) -> Done<Tally> {
    let mut tally = Tally::new()?;
    let address = settings.bootstrap.first().ok_or_else(|| Failure::usage("no broker is named"))?;
    let security = settings.security.clone().with_full_handshakes();
    block_on(async {
        while !run.is_over() {
            let begun = now();
            match security.check(address, &mut |_| {}).await {
                Ok(()) if run.counts(begun) => {
                    tally.records += 1;
                    tally.note(begun.elapsed());
                }
                Ok(()) => {}
                Err(error) => {
                    tally.complain(error.to_string());
                    run.stop();
                }
            }
            run.add(1, 0);
        }
        Ok(())
    })?;
    Ok(tally)
}
