//! Tests of the library as a program sees it: through `tidewire` alone, with its default features off.
