//! Takes the census of the partitions off the HTTP thread. It locks each partition, and on a stalled disk a lock
//! can be held indefinitely, while the health probes still have to be answered.

use broker::{Census, Shared, View};
use cluster::health::STALLED_FLUSH;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// At most one thread waits for a partition.
static TURN: Semaphore = Semaphore::const_new(1);

/// `None` if it waits for a stalled disk.
pub(in crate::http) async fn take(view: Arc<View>, shared: &Shared) -> Option<Census> {
    let mut taken = pin!(async {
        let turn = TURN.acquire().await.ok()?;
        let (census, _turn) = tokio::task::spawn_blocking(move || (Census::take(&view), turn)).await.ok()?;
        Some(census)
    });
    loop {
        match tokio::time::timeout(LOOK_EVERY, &mut taken).await {
            Ok(census) => return census,
            Err(_) if shared.health.board.status().vitals().flush_age >= STALLED_FLUSH => return None,
            Err(_) => {}
        }
    }
}
