//! The `delete-where` command against two real sites.

use super::server::Server;

#[test]
fn the_command_deletes_matching_keys_on_both_sites_and_mistakes_delete_nothing() {
    let [a, mut b] = Server::mesh(["a", "b"]);
    for (key, value) in
        [("o1", r#"{"pay":{"due":-1.0}}"#), ("o2", r#"{"pay":{"due":5}}"#), ("o3", "void"), ("p1", "void")]
    {
        assert!(a.api().wrote(key, value));
    }
    let run = |line: &str| a.tidewire(&line.split(' ').collect::<Vec<_>>());
    for line in [
        "delete-where t --from o --to p",
        "delete-where t --value void",
        "delete-where t --prefix= --value void",
        "delete-where t --from= --to p --value void",
        "delete-where t --prefix o --to p --value void",
        "delete-where t --prefix o --field pay",
        "delete-where t --prefix o --field pay --equals void",
        "delete-where t --prefix o --value void --equals 1",
        "delete-where t --prefix o --value void --dryrun",
        "delete-where t --prefix o --value --dry-run",
        "delete-range t o p --value void",
    ] {
        let (code, output) = run(line);
        assert_eq!(code, Some(2), "{line}: {output}");
    }
    let listed = run("delete-where t --prefix o --field pay.due --equals -1 --dry-run");
    assert_eq!(listed, (Some(0), "o1\nwould delete 1 key\n".to_owned()));
    assert_eq!(a.api().scan().len(), 4);

    for condition in ["--prefix o --field pay.due --equals -1", "--from o --to p --value void"] {
        let deleted = run(&format!("delete-where t {condition} --replicas 2 --wait 30s"));
        assert_eq!(deleted, (Some(0), "deleted 1 key\n".to_owned()), "{condition}");
    }
    b.kill();
    b.start();
    for site in [&a, &b] {
        assert_eq!(site.api().scan().into_keys().collect::<Vec<_>>(), ["o2", "p1"], "{}", site.id());
    }
}
