"""Tests scripts/check-programs in a small repository, whose library has one function for each kind of program."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

CHECK = Path(__file__).resolve().parents[2] / "scripts/check-programs"
# Each function of the library, and the program that calls it.
CALLERS = {
    "example": "examples/embed.rs",
    "template": "examples/plugin/src/lib.rs",
    "server": "examples/plugin/src/main.rs",
    "suite": "examples/plugin/tests/contract.rs",
    "imported": "examples/nats/src/lib.rs.1.rs",
    "readme": "README.md.1.rs",
    "typed_in": "docs/plugin.md.1.rs",
    "fragment": "docs/streams.md.1.rs",
    "rustdoc": "tidewire/src/lib.rs.1.rs",
}
RELEASED_FILES = {
    "examples/embed.rs": "fn main() { tidewire::example() }\n",
    "examples/plugin/src/lib.rs": "pub fn ledger() { tidewire::template() }\n",
    "examples/plugin/src/main.rs": "fn main() { tidewire_ledger::ledger(); tidewire::server() }\n",
    "examples/plugin/tests/contract.rs": "#[test]\nfn contract() { tidewire::suite() }\n",
    "examples/nats/src/lib.rs": "use async_nats::Client;\nuse tidewire::imported;\n",
    "README.md": "```rust\nfn main() { second() }\n```\nText\n```rust\nfn second() { tidewire::readme() }\n```\n",
    "docs/plugin.md": "```sh\ncat > src/main.rs <<'END'\nfn main() { tidewire::typed_in() }\nEND\n```\n",
    "docs/streams.md": "```rust,ignore\ntidewire::fragment();\n```\n",
    "docs/internals/design.md": "```rust\nfn main() { tidewire::internal() }\n```\n",
    "tidewire/src/lib.rs": "//! ```\n//! # use tidewire::rustdoc;\n//! rustdoc();\n//! ```\n",
}
PATCH = """--- a/examples/embed.rs
+++ b/examples/embed.rs
@@ -1 +1 @@
-fn main() { tidewire::example() }
+fn main() { tidewire::renamed() }
"""


class CheckProgramsTest(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.root = Path(scratch.name)
        self.git("init")
        release = self.commit(RELEASED_FILES)
        # The current programs are empty, so only those from Git can fail.
        self.commit(
            dict.fromkeys(RELEASED_FILES, "")
            | {
                "CHANGELOG.md": "# Changelog\n\n## 0.3\n\n- Call `renamed`\n  instead.\n\n## 0.2\n\n- An old step.\n",
                "tidewire/tests/released/README.md": f"| `0000000` | 0.1 |\n| `{release}` | 0.2 |\n",
                "tests/programs/surroundings/streams.rs": "fn main() {\n// FRAGMENT\n}\n",
            }
        )

    def git(self, *arguments: str) -> str:
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@tidewire.invalid", *arguments]
        return subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self, files: dict[str, str]) -> str:
        for name, text in files.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        self.git("add", *files)
        self.git("commit", "--no-gpg-sign", "--message=Change")
        return self.git("rev-parse", "--short", "HEAD")

    def check(self, functions: set[str], has_built: bool = True) -> tuple[int, str]:
        """Runs the check against a library with these functions. Returns its exit code and its last line."""
        library = self.root / "libtidewire.rmeta"
        source = "".join(f"pub fn {name}() {{}}" for name in functions)
        rustc = ["rustc", "-", "--crate-type=lib", "--crate-name=tidewire", f"--emit=metadata={library}"]
        subprocess.run(rustc, input=source, cwd=self.root, text=True, check=True)
        artifact = {"target": {"name": "tidewire", "kind": ["lib"]}, "profile": {"test": False}, "filenames": [str(library)]}
        messages = [{"reason": "compiler-artifact", **artifact}, {"reason": "build-finished", "success": has_built}]
        lines = "\n".join(map(json.dumps, messages))
        result = subprocess.run([CHECK], input=lines, cwd=self.root, capture_output=True, text=True, timeout=240, check=False)
        return result.returncode, (result.stderr + result.stdout).splitlines()[-1]

    def assert_fails(self, result: tuple[int, str], message: str) -> None:
        self.assertEqual(result[0], 1, result[1])
        self.assertIn(message, result[1])

    def test_a_library_with_everything_documented_passes(self) -> None:
        code, line = self.check(set(CALLERS))
        self.assertEqual(code, 0, line)
        self.assertIn(f" {len(CALLERS)} programs ", line)

    def test_each_kind_of_program_notices_a_removed_function(self) -> None:
        for function, program in CALLERS.items():
            self.assert_fails(self.check(set(CALLERS) - {function}), f"no longer compile: {program}. ")

    def test_a_patch_allows_a_break_only_if_the_changelog_announces_it(self) -> None:
        functions = set(CALLERS) - {"example"} | {"renamed"}
        for header in "", "Changelog: An old step.\n":
            self.commit({"tests/programs/patches/rename.patch": header + PATCH})
            self.assert_fails(self.check(functions), "quotes its upgrade step")
        self.commit({"tests/programs/patches/rename.patch": "Changelog: Call `renamed` instead.\n" + PATCH})
        self.assertEqual(self.check(functions)[0], 0)
        self.assert_fails(self.check(set(CALLERS)), "no longer compile: examples/embed.rs. ")

    def test_a_stale_patch_is_named(self) -> None:
        self.commit({"tests/programs/patches/old.patch": "Changelog: Call `renamed`\n" + PATCH.replace("example()", "old()")})
        self.assert_fails(self.check(set(CALLERS)), "old.patch does not apply")

    def test_a_fragment_is_never_skipped(self) -> None:
        (self.root / "tests/programs/surroundings/streams.rs").unlink()
        self.assert_fails(self.check(set(CALLERS)), "docs/streams.md shows a fragment")

    def test_a_failed_build_is_no_pass(self) -> None:
        self.assert_fails(self.check(set(CALLERS), has_built=False), "Cargo has failed")

    def test_a_shallow_clone_gets_advice_that_works(self) -> None:
        self.git("clone", "--depth=1", self.root.as_uri(), "shallow")
        self.root /= "shallow"
        self.assert_fails(self.check(set(CALLERS)), "git fetch --unshallow")
        self.git("fetch", "--unshallow")
        self.assertEqual(self.check(set(CALLERS))[0], 0)
