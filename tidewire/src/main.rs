//! The binary. Everything is in the library, except for the allocator, which each program chooses itself.

/// The state grows on threads that come and go, which is slow with the allocator of glibc (docs/internals/decisions/0036).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    tidewire::cli::main()
}
