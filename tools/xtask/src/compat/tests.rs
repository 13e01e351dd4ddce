use super::*;

const RELEASED: &str = "
    mod inner {
        #[derive(Clone)]
        pub struct Settings { pub size: u32 }
        #[non_exhaustive]
        pub struct Open { pub size: u32 }
        pub struct Handle { id: u32 }
        pub trait Store { fn get(&self) -> u8; }
        pub fn hash(bytes: &[u8]) -> u32 { 0 }
    }
    impl inner::Handle { pub fn id(&self) -> u32 { 0 } }
    macro_rules! keys { ($($name:ident = $key:literal),*) => { pub enum Key { $($name = $key),* } }; }
    keys!(Fetch = 1, Greet = 2);
    pub use inner::*;
    pub(crate) trait Driven {}
    impl Driven for inner::Handle {}
";

fn surface(source: &str) -> Surface {
    let name = format!("ottla-compat-{}-{:?}", std::process::id(), std::thread::current().id());
    let crates = std::env::temp_dir().join(name);
    std::fs::create_dir_all(crates.join("a/src")).unwrap();
    std::fs::write(crates.join("a/Cargo.toml"), "publish = true\n").unwrap();
    std::fs::write(crates.join("a/src/lib.rs"), source).unwrap();
    let mut surface = Surface::new();
    items::collect(&crates, &mut surface).unwrap();
    std::fs::remove_dir_all(crates).unwrap();
    surface
}

fn breaks_of(from: &str, to: &str) -> Vec<String> {
    assert!(RELEASED.contains(from), "{from}");
    breaks(&surface(RELEASED), &surface(&RELEASED.replace(from, to))).into_iter().collect()
}

#[test]
fn removing_hiding_or_changing_an_item_is_a_break() {
    assert_eq!(breaks_of("pub fn hash", "pub(crate) fn hash"), ["missing: rust a::hash"]);
    assert_eq!(breaks_of("pub fn id", "fn id"), ["missing: rust a::Handle::id"]);
    assert_eq!(breaks_of("#[derive(Clone)]", ""), ["missing: rust a::Settings implements Clone"]);
    assert_eq!(breaks_of(", Greet = 2", ""), ["missing: rust a::Key::Greet"]);
    assert!(breaks_of("pub use inner::*;", "").contains(&"missing: rust a::Settings".to_owned()));
    assert_eq!(
        breaks_of("&[u8]", "&str"),
        ["changed: rust a::hash: `fn(&[u8]) -> u32` is now `fn(&str) -> u32`"]
    );
}

#[test]
fn extending_an_exhaustive_type_is_a_break() {
    let added = |name: &str| [format!("added to an exhaustive type: rust a::{name}")];
    assert_eq!(breaks_of("Settings { ", "Settings { pub seed: u64, "), added("Settings.seed"));
    assert_eq!(breaks_of("Greet = 2", "Greet = 2, Vote = 3"), added("Key::Vote"));
    assert_eq!(breaks_of("Store { ", "Store { fn put(&self); "), added("Store::put"));
    assert_eq!(
        breaks_of("Settings { ", "Settings { seed: u64, "),
        ["missing: rust a::Settings is exhaustive"]
    );
}

#[test]
fn compatible_changes_are_no_breaks() {
    for (from, to) in [
        ("Open { ", "Open { pub seed: u64, "),
        ("Handle { id", "Handle { pub seed: u64, id"),
        ("Store { ", "Store { fn put(&self) {} "),
        ("bytes: &[u8]) -> u32", "data: &[u8],) -> core::primitive::u32"),
        ("inner", "moved"),
        ("struct Handle {", "struct Handle<T = u8> { rest: T,"),
        ("impl Driven for inner::Handle {}", ""),
        ("pub struct Open {", "pub struct Wide { pub size: u32 } pub type Open = Wide; struct Unused {"),
        (", Greet = 2);", "); impl Key { pub const Greet: Self = Self::Fetch; }"),
    ] {
        assert_eq!(breaks_of(from, to), [""; 0], "{to}");
    }
}

#[test]
fn an_exception_needs_a_reason_and_a_break() {
    let breaks = BTreeSet::from(["missing: cli topic".to_owned()]);
    let exception = "# Title\n\n## Topics\n\nA reason.\n\n    missing: cli topic\n";
    assert_eq!(judge(&breaks, exception), Ok(()));
    assert!(judge(&breaks, "# Title\n").unwrap_err().starts_with("missing: cli topic\n"));
    assert!(judge(&breaks, &exception.replace("A reason.", "")).unwrap_err().contains("has no reason"));
    assert!(judge(&BTreeSet::new(), exception).unwrap_err().contains("is not needed"));
}

#[test]
fn the_fields_of_json_have_their_paths() {
    let text = r#"[{"a":{"b":[{"c":"x\":{"}],"d":null},"e":[1,"f"]}] {"g":1.5}"#;
    assert_eq!(json::paths(text), ["[].a", "[].a.b", "[].a.b[].c", "[].a.d", "[].e", ".g"]);
}
