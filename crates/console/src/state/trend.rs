//! Whether a group keeps up, by two looks at its offsets.

use super::groups::{Committed, Group};
use super::load::{number, seconds};
use base::{Instant, Now, Span};

/// An offset that is the same for this long, while there are records, stands still.
const STANDS_AFTER: Span = Span::from_secs(60);
/// How long a speed is taken over at least, and how often it begins anew.
const SPEED_MIN: Span = Span::from_secs(10);
const SPEED_STEP: Span = Span::from_secs(30);
/// A group that has read all but the records of so many seconds keeps up.
const KEEPS_UP_SECONDS: f64 = 10.0;
/// A lag that changes by less than this part of what is written counts as steady.
const STEADY: f64 = 0.02;

/// What becomes of a group's lag.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Trend {
    /// There is none.
    KeepsUp,
    /// It stays.
    Steady,
    /// It is gone after so many seconds.
    CatchesUp(f64),
    /// It grows.
    Behind,
    /// The offsets of so many partitions do not move, although there are records.
    Stands(usize),
    /// The group has no members.
    NoMembers,
    /// The group has not been looked at long enough.
    Unknown,
}

impl Trend {
    pub(crate) const fn name(self) -> Option<&'static str> {
        match self {
            Self::KeepsUp => Some("keeps_up"),
            Self::Steady => Some("steady"),
            Self::CatchesUp(_) => Some("catches_up"),
            Self::Behind => Some("behind"),
            Self::Stands(_) => Some("stands"),
            Self::NoMembers => Some("no_members"),
            Self::Unknown => None,
        }
    }

    pub(crate) const fn stands_in(self) -> usize {
        if let Self::Stands(partitions) = self { partitions } else { 0 }
    }

    pub(crate) const fn done_in(self) -> Option<f64> {
        if let Self::CatchesUp(seconds) = self { Some(seconds) } else { None }
    }
}

/// Notes what has changed since an earlier look.
pub(crate) fn compare(group: &mut Group, earlier: Option<&Group>, now: Now) {
    let find = |at: &Committed| {
        let offsets = &earlier?.offsets;
        let found =
            offsets.binary_search_by(|old| (&old.topic, old.partition).cmp(&(&at.topic, at.partition)));
        offsets.get(found.ok()?)
    };
    for at in &mut group.offsets {
        (at.same_since, at.has_moved) = match find(at) {
            Some(old) if old.offset == at.offset => (old.same_since, old.has_moved),
            Some(_) => (now.mono, true),
            None => (now.mono, false),
        };
    }
    let latest = (now.mono, group.committed());
    group.speed_since = match earlier.map(|old| old.speed_since) {
        Some([_, newer]) if now.mono.since(newer.0) >= SPEED_STEP => [newer, latest],
        Some(since) => since,
        None => [latest; 2],
    };
}

/// In how many partitions the group stands still. `lags` has the unread records of each committed offset.
fn stands_in(offsets: &[Committed], lags: &[i64], now: Instant) -> usize {
    let stands = |(at, lag): &(&Committed, &i64)| **lag > 0 && now.since(at.same_since) >= STANDS_AFTER;
    offsets.iter().zip(lags).filter(stands).count()
}

/// The trend of a group to whose partitions so many records are written per second.
pub(crate) fn of(group: &Group, lags: &[i64], written: Option<f64>, now: Instant) -> Trend {
    let lag: i64 = lags.iter().sum();
    if group.is_empty() {
        return Trend::NoMembers;
    }
    match stands_in(&group.offsets, lags, now) {
        0 => {}
        partitions => return Trend::Stands(partitions),
    }
    if lag == 0 {
        return Trend::KeepsUp;
    }
    let [(since, committed), _] = group.speed_since;
    let span = now.since(since);
    let Some(written) = written.filter(|_| span >= SPEED_MIN) else { return Trend::Unknown };
    let growth = written - number(group.committed() - committed) / seconds(span);
    let lag = number(lag);
    if lag <= written * KEEPS_UP_SECONDS {
        Trend::KeepsUp
    } else if growth.abs() <= written * STEADY {
        Trend::Steady
    } else if growth < 0.0 {
        Trend::CatchesUp(lag / -growth)
    } else {
        Trend::Behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{BrokerId, Timestamp};

    const fn at(second: u64) -> Now {
        Now {
            mono: Instant::from_nanos(second * 1_000_000_000),
            wall: Timestamp(second.cast_signed() * 1_000),
        }
    }

    fn group(offset: i64, earlier: Option<&Group>, second: u64) -> Group {
        let committed = Committed {
            unfinished: None,
            log: None,
            topic: "t".into(),
            partition: 0,
            offset,
            same_since: Instant::ZERO,
            has_moved: false,
        };
        let mut group = Group {
            id: "g".into(),
            kind: "classic".into(),
            state: "Stable".into(),
            coordinator: BrokerId(1),
            offsets: vec![committed],
            speed_since: [(Instant::ZERO, 0); 2],
            lag: 0,
            trend: Trend::Unknown,
        };
        compare(&mut group, earlier, at(second));
        group
    }

    /// The trend after two looks, 20 seconds apart, with 100 records written per second.
    fn trend(offset: i64, lag: i64) -> Trend {
        let first = group(1_000, None, 100);
        of(&group(offset, Some(&first), 120), &[lag], Some(100.0), at(120).mono)
    }

    #[test]
    fn a_lag_becomes_a_verdict() {
        assert_eq!(trend(3_000, 0), Trend::KeepsUp);
        assert_eq!(trend(3_000, 900), Trend::KeepsUp);
        assert_eq!(trend(3_000, 5_000), Trend::Steady);
        assert_eq!(trend(2_000, 5_000), Trend::Behind);
        assert_eq!(trend(5_000, 5_000), Trend::CatchesUp(50.0));
        assert_eq!(of(&group(1, None, 5), &[9], Some(1.0), at(5).mono), Trend::Unknown);
    }

    #[test]
    fn a_group_stands_still_if_its_offset_does_not_move_for_a_minute() {
        let first = group(7, None, 100);
        let second = group(7, Some(&first), 159);
        assert!(!matches!(of(&second, &[1], None, at(159).mono), Trend::Stands(_)));
        let third = group(7, Some(&second), 160);
        assert_eq!(of(&third, &[1], None, at(160).mono), Trend::Stands(1));
        assert_eq!(of(&third, &[0], None, at(160).mono), Trend::KeepsUp);
        let moved = group(8, Some(&third), 165);
        assert_eq!(moved.offsets[0].moved_at(at(170)), Some(at(165).wall.0));
    }

    #[test]
    fn a_speed_is_always_taken_over_half_a_minute_or_more() {
        let mut latest = group(0, None, 0);
        for second in (3..300).step_by(3) {
            latest = group(second, Some(&latest), second.cast_unsigned());
            let span = second.cast_unsigned() - latest.speed_since[0].0.as_nanos() / 1_000_000_000;
            assert!(span <= 66 && (span >= 30 || second < 60), "{span} at {second}");
        }
    }
}
