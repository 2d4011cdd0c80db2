//! Tokens of a real server, from their files.
#![expect(clippy::disallowed_methods, reason = "sets up files beside a real process")]

use std::process::Command;

use super::TREE;
use super::server::Server;

#[test]
fn the_tokens_of_the_files_are_asked_for_each_line_and_each_role() {
    let mut server = Server::new("a");
    let file = |name: &str, text: &str| {
        let path = server.dir().join(name);
        std::fs::write(&path, text).expect("written");
        path.to_str().expect("text").to_owned()
    };
    let (old, new) = (file("old", "an-old-token-of-admins\n"), file("new", "a-new-token-of-admins\n"));
    let both = file("both", "an-old-token-of-admins\n\na-new-token-of-admins\n");
    let reader = file("reader", "a-token-that-reads\n");
    server.configure(&[], &format!("[[tokens]]\nname = \"dashboard\"\nfile = {reader:?}"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    command.arg("serve").arg("-c").arg(server.config()).env("TIDEWIRE__LISTEN__TOKEN_FILE", both);
    server.start_with(command);
    let put = |token: &[&str]| server.tidewire(&[&["put", TREE, "k", "v"], token].concat()).0;
    assert_eq!(put(&[]), Some(2), "a token is needed");
    assert_eq!(put(&["--token-file", &reader]), Some(1), "this one only reads");
    assert_eq!([&old, &new].map(|file| put(&["--token-file", file])), [Some(0); 2]);
    assert_eq!(server.tidewire(&["get", TREE, "k", "--token-file", &reader]).0, Some(0));
}

#[test]
fn a_token_can_be_limited_to_a_tree_that_is_created_by_command() {
    let mut server = Server::new("a");
    let [admin, limited] = ["admin", "limited"].map(|name| {
        let path = server.dir().join(name);
        std::fs::write(&path, format!("\u{feff}the-secret-of-{name}\r\n")).expect("written");
        path.to_str().expect("text").to_owned()
    });
    let tokens = format!(
        "[[tokens]]\nname = 'admin'\nfile = {admin:?}\nrole = 'admin'\n\
         [[tokens]]\nname = 'app'\nfile = {limited:?}\nrole = 'write'\ntrees = ['later']"
    );
    server.configure(&[], &tokens);
    let checked = server.command().args(["config", "check"]).arg(server.config()).output().expect("it runs");
    assert!(
        String::from_utf8_lossy(&checked.stdout).contains("warning: token app names the tree later"),
        "{checked:?}"
    );
    server.start();
    assert_eq!(server.tidewire(&["trees", "create", "later", "--token-file", &admin]).0, Some(0));
    let codes =
        ["later", TREE].map(|tree| server.tidewire(&["put", tree, "k", "v", "--token-file", &limited]).0);
    assert_eq!(codes, [Some(0), Some(1)]);
}
