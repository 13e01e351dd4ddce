//! The load generator; the library describes its commands.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    ottla_bench::run()
}
