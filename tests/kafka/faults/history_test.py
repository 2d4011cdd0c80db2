"""Shows that the comparison in history.py catches each kind of violation. `scripts/test all` runs it."""

import unittest

from history import Write, violations


def writes(text: str) -> list[Write]:
    """Turns "a1 b2" into writes to the keys a and b."""
    return [(word[0], word[1:]) for word in text.split()]


def check(arrived: str, *, may_repeat: bool) -> list[str]:
    return violations(writes("a1 b2 a3 a4"), writes(arrived), may_repeat=may_repeat)


class Violations(unittest.TestCase):
    def expect_in_both_modes(self, arrived: str, *expected: str) -> None:
        for may_repeat in False, True:
            self.assertEqual(check(arrived, may_repeat=may_repeat), list(expected))

    def test_different_keys_may_arrive_in_any_order(self) -> None:
        self.expect_in_both_modes("a1 a3 a4 b2")

    def test_a_missing_message_is_caught(self) -> None:
        self.expect_in_both_modes("a1 b2 a4", "missing in a: 3")
        self.expect_in_both_modes("a1 b2 a3", "missing in a: 4")
        self.expect_in_both_modes("", "missing in a: 1 3 4", "missing in b: 2")

    def test_a_reordered_message_is_caught(self) -> None:
        self.expect_in_both_modes("a3 a1 b2 a4", "reordered in a: 3")

    def test_a_message_that_nobody_wrote_is_caught(self) -> None:
        self.expect_in_both_modes("a1 b2 a3 a4 a5 c1", "unknown in a: 5", "unknown in c: 1")

    def test_a_repeated_message_is_caught_unless_it_is_allowed(self) -> None:
        self.assertEqual(check("a1 b2 a3 a1 a3 a4", may_repeat=False), ["repeated in a: 1 3"])
        self.assertEqual(check("a1 b2 a3 a1 a3 a4", may_repeat=True), [])

    def test_a_late_copy_that_leaves_an_old_value_is_caught(self) -> None:
        self.assertEqual(check("a1 b2 a3 a4 a3", may_repeat=True), ["reordered in a: 3"])


if __name__ == "__main__":
    unittest.main()
