use super::*;

fn directory(number: u8) -> Uuid {
    Uuid([number; 16])
}

fn node(id: i32, voters: &[i32], state: DirectoryState) -> Forming {
    let own = Founder { node: BrokerId(id), directory: directory(u8::try_from(id).unwrap()) };
    Forming::new(own, voters.iter().copied().map(BrokerId).collect(), state, directory(99))
}

/// Lets messages arrive and writes end until nothing follows. Returns what came of it, by node.
fn settle(nodes: &mut [Forming]) -> Vec<(BrokerId, Outcome)> {
    let mut outcomes = Vec::new();
    let mut open: Vec<(BrokerId, Output)> = Vec::new();
    for _ in 0..3 {
        open.extend(nodes.iter_mut().map(|node| (node.own.node, node.tick())));
        while let Some((from, output)) = open.pop() {
            outcomes.extend(output.outcome.map(|outcome| (from, outcome)));
            let mut at = |id: BrokerId| nodes.iter_mut().position(|node| node.own.node == id);
            let targets: Vec<_> =
                output.send.into_iter().filter_map(|(to, m)| at(to).map(|to| (to, m))).collect();
            if output.save.is_some() {
                let own = at(from).unwrap();
                open.push((from, nodes[own].saved()));
            }
            for (to, message) in targets {
                let output = nodes[to].handle(from, message);
                open.push((nodes[to].own.node, output));
            }
        }
    }
    outcomes
}

#[test]
fn three_empty_nodes_form_a_cluster() {
    let mut nodes = [3, 1, 2].map(|id| node(id, &[1, 2, 3], DirectoryState::Empty));
    let outcomes = settle(&mut nodes);
    let founders =
        [1, 2, 3].map(|id| Founder { node: BrokerId(id), directory: directory(u8::try_from(id).unwrap()) });
    let charter = Charter { cluster_id: directory(99), founders: founders.to_vec() };
    assert_eq!(outcomes.len(), 3);
    assert!(outcomes.iter().all(|(_, outcome)| *outcome == Outcome::Founded(charter.clone())));
    assert_eq!(charter.membership().voters.len(), 3);
}

#[test]
fn a_single_node_forms_its_own_cluster() {
    let mut nodes = [node(5, &[5], DirectoryState::Empty)];
    assert!(matches!(settle(&mut nodes)[..], [(BrokerId(5), Outcome::Founded(_))]));
    assert_eq!(*nodes[0].state(), DirectoryState::Member(directory(99)));
}

#[test]
fn no_cluster_forms_while_a_node_is_unreachable() {
    let mut nodes = [1, 2].map(|id| node(id, &[1, 2, 3], DirectoryState::Empty));
    assert_eq!(settle(&mut nodes), []);
    assert_eq!(nodes[0].unanswered().collect::<Vec<_>>(), [BrokerId(3)]);
    assert_eq!(*nodes[0].state(), DirectoryState::Empty);
}

#[test]
fn an_empty_node_joins_an_existing_cluster() {
    let member = DirectoryState::Member(directory(7));
    let mut nodes = [node(1, &[1, 2, 3], DirectoryState::Empty), node(2, &[2, 4], member)];
    let joins = Outcome::Join { cluster_id: directory(7), through: BrokerId(2) };
    assert!(settle(&mut nodes).iter().any(|(id, outcome)| *id == BrokerId(1) && *outcome == joins));
    assert_eq!(*nodes[0].state(), DirectoryState::Empty);
}

#[test]
fn different_voters_in_the_config_files_are_reported_as_a_conflict() {
    let mut one = node(1, &[1, 2], DirectoryState::Empty);
    let ask = Message::Query { voters: vec![BrokerId(1), BrokerId(2), BrokerId(3)], charter: None };
    let conflict = one.handle(BrokerId(2), ask).conflict.unwrap();
    assert!(conflict.to_string().contains("give all of them the same list"), "{conflict}");
}

#[test]
fn a_disk_that_is_lost_while_a_cluster_forms_is_reported_with_a_solution() {
    let founder = |id: u8, disk: u8| Founder { node: BrokerId(id.into()), directory: directory(disk) };
    let charter = Charter { cluster_id: directory(9), founders: vec![founder(1, 1), founder(2, 20)] };
    let mut one = node(1, &[1, 2], DirectoryState::Prepared(charter));
    let tell = Message::Report {
        voters: vec![BrokerId(1), BrokerId(2)],
        directory: directory(2),
        state: DirectoryState::Empty,
    };
    let conflict = one.handle(BrokerId(2), tell).conflict.unwrap();
    assert!(conflict.to_string().contains("data directory of node 2"), "{conflict}");
}
