//! An even and sticky distribution, for share groups and streams groups.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// Gives each of `items` one of `bins` (at least one), so that their loads differ by one at most. Each list of preferences is
/// served as far as there is room, before the next one. Among equal bins, those from `first` on are filled first.
pub(in crate::group) fn distribute(
    items: usize,
    (bins, first): (usize, usize),
    preferences: &[&dyn Fn(usize) -> Vec<usize>],
) -> Vec<usize> {
    let (quota, mut larger) = (items / bins, items % bins);
    let mut loads = alloc::vec![0; bins];
    let mut chosen = alloc::vec![None; items];
    for preferred in preferences {
        for (item, choice) in chosen.iter_mut().enumerate().filter(|(_, choice)| choice.is_none()) {
            let has_room = |bin: &usize| loads[*bin] < quota + usize::from(larger > 0);
            *choice = preferred(item).into_iter().filter(has_room).min_by_key(|bin| loads[*bin]);
            if let Some(bin) = *choice {
                larger -= usize::from(loads[bin] == quota);
                loads[bin] += 1;
            }
        }
    }
    let mut by_load: BTreeSet<_> =
        (0..bins).map(|bin| (loads[bin], (bin + bins - first % bins) % bins, bin)).collect();
    let mut emptiest = || {
        let (load, rank, bin) = by_load.pop_first().unwrap_or_default();
        by_load.insert((load + 1, rank, bin));
        bin
    };
    chosen.into_iter().map(|choice| choice.unwrap_or_else(&mut emptiest)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loads_are_even_and_a_new_bin_moves_only_its_own_items() {
        for (items, bins) in (0..30).flat_map(|items| (1..8).map(move |bins| (items, bins))) {
            let before = distribute(items, (bins, 3), &[]);
            let after = distribute(items, (bins + 1, 0), &[&|item| alloc::vec![before[item]]]);
            let load = |bin| after.iter().filter(|chosen| **chosen == bin).count();
            assert!((0..=bins).all(|bin| load(bin).abs_diff(items / (bins + 1)) <= 1), "{after:?}");
            assert!((0..=bins).all(|bin| load(bin) >= items / (bins + 1)), "{after:?}");
            let moved = before.iter().zip(&after).filter(|(was, is)| was != is).count();
            assert_eq!(moved, load(bins), "{before:?} {after:?}");
        }
    }
}
