//! A store's listings omit objects.

use super::{REMOTE, tiered};

#[test]
fn an_object_that_is_only_unlisted_is_no_loss() {
    let mut site = tiered(1, &[1], REMOTE);
    site.stream(20).store.lists_nothing = true;
    site.run(70_000);
    site.reports(1, "which exists");
    assert!(!site.has_logged("is missing"), "{:#?}", site.log);
    site.has_exactly(0..20);
}

#[test]
fn a_lost_object_is_told_from_unlisted_ones() {
    for lost in [0, 2] {
        let mut site = tiered(1, &[1], REMOTE);
        let objects = site.stream(20).data_objects();
        site.store.objects.0.remove(&objects[lost]);
        site.store.lists_nothing = true;
        site.run(70_000);
        for (at, object) in objects.iter().enumerate() {
            let name = object.rsplit('/').next().unwrap();
            assert_eq!(site.has_logged(&format!("{name} is missing")), at == lost, "{:#?}", site.log);
        }
    }
}
