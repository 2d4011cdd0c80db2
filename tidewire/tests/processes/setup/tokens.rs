//! Rotating tokens as the manual describes it, and the sites that miss a step.

use super::Operator;

/// `accepts SITE FILE` tries a token, and `reload` copies the current folders to the sites.
const FUNCTIONS: &str = r#"
accepts() { tidewire status --at $1 --token-file $2 > /dev/null; }
reload() { for site; do copy $site; kill -HUP ${pid[$site]}; done; }
"#;

impl Operator {
    /// Waits until `doctor` reports a problem, and checks that it reveals no secret.
    fn reports(&mut self, problem: &str) {
        let output = self.until("! tidewire doctor", problem);
        let secrets = self.run("cat old shop/*.token shop/tokens/*.token");
        assert!(secrets.lines().all(|secret| !output.contains(secret)), "{output}");
    }
}

#[test]
fn a_rotation_with_overlap_locks_nobody_out_and_survives_a_rejoin() {
    let mut operator = Operator::with_two_sites();
    operator.run(FUNCTIONS);
    operator.run("cp shop/app.token old; tidewire tokens rotate app --overlap; tail -1 shop/app.token > new");
    operator
        .run("if tidewire tokens rotate app --overlap; then false; fi; tail -1 shop/app.token | cmp - new");
    operator.run("reload a");
    operator.until("accepts a new", "");
    operator.reports("b refuses a token of shop/app.token");
    operator.run("reload b");
    operator.until("tidewire doctor", "no problems");
    operator.run("for s in a b; do accepts $s old; accepts $s new; done");

    operator.run("tidewire tokens rotate app --finish; cmp shop/app.token new; reload a; copy b");
    operator.reports("b still accepts a token that is no longer in shop/app.token");
    operator.run("reload b");
    operator.until("tidewire doctor", "no problems");
    operator.run("rm machines/a/*.token; copy a; rejoin a");
    operator.until("tidewire doctor", "no problems");
    for site in ["a", "b"] {
        operator.run(&format!("accepts {site} new"));
        operator.fails(&format!("accepts {site} old"), 2, "unknown access token");
    }
    assert_eq!(operator.run("find shop -name '*.token' ! -perm 600"), "");

    operator.run("cp old shop/b/app.token");
    operator.reports("b would rejoin with shop/b/app.token");
    operator.run("tidewire tokens rotate app");
    operator.reports("a refuses a token of shop/app.token");
    operator.run("reload a b");
    operator.until("tidewire doctor", "no problems");
    operator.fails("accepts a new", 2, "unknown access token");
}

#[test]
fn admin_and_edge_tokens_are_rotated_for_their_own_site() {
    let mut operator = Operator::with_two_sites();
    operator.run(FUNCTIONS);
    operator.run("tidewire invite c=$c --edge; cp shop/tokens/a.token old; cp -rp shop before");
    operator.fails("tidewire tokens rotate ap", 2, "allowed: admin, app");
    operator.fails("tidewire tokens rotate app --at a", 1, "b has the same token");
    operator.run("tidewire tokens rotate read --at c; tidewire tokens rotate admin --at a");
    assert_eq!(
        operator.run("{ diff -rq before shop || true; } | cut -d ' ' -f 4 | LC_ALL=C sort | xargs"),
        "shop/a/admin.token shop/c/read.token shop/tokens/a.token shop/tokens/c/read.token\n"
    );
    operator.reports("copy the current admin.token");
    operator.run("reload a");
    operator.until("tidewire doctor", "no problems");
    operator.fails("accepts a old", 2, "unknown access token");
    for phase in ["--overlap", "--finish"] {
        operator.run(&format!("tidewire tokens rotate admin {phase}; tidewire status --all; reload a b"));
        operator.until("tidewire doctor", "no problems");
    }
}
