//! Giving a tree a home, moving it and inheriting it on the command line.

use super::eventually;
use super::server::Server;

fn demand(server: &Server, args: &[&str], code: i32, part: &str) {
    let (exit, output) = server.tidewire(args);
    assert!(exit == Some(code) && output.contains(part), "{args:?}: {exit:?} {output}");
}

#[test]
fn the_home_of_a_tree_moves_by_command_and_passes_to_an_heir() {
    let [a, mut b] = Server::mesh(["a", "b"]);
    let put = ["put", "jobs", "k", "v"];
    let until_a_writes = || eventually("a is the home", 60, || (a.tidewire(&put).0 == Some(0)).then_some(()));
    demand(&a, &["trees", "create", "jobs", "home=a", "consistency=eventual"], 2, "causal");
    for server in [&a, &b] {
        demand(server, &["trees", "create", "jobs", "home=a"], 0, "created");
    }
    until_a_writes();
    demand(&b, &put, 1, "the home of tree jobs is a");

    let move_to_b = ["trees", "move", "jobs", "--to", "b"];
    demand(&b, &move_to_b, 1, "its home is a");
    eventually("the tree moves", 60, || (a.tidewire(&move_to_b).0 == Some(0)).then_some(()));
    demand(&b, &put, 0, "");
    demand(&a, &["status"], 0, "the home of tree jobs is b\n");

    b.kill();
    demand(&a, &["peers", "retire", "b"], 0, "1 home: jobs");
    until_a_writes();
    demand(&a, &["peers", "resume", "b"], 0, "its heir stays the home");
}
