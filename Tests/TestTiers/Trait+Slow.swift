import Testing

extension Trait where Self == ConditionTrait {
    /// Leaves a test out of the fast tier. Use it for a test that takes over about 0.2 s in a debug build, unless it is
    /// a main case that guards an acknowledged message, consensus or a permission.
    ///
    /// The test still runs in a release build, and whenever `--filter` selects it.
    package static var slow: Self {
        // cluster/test counts the skipped tests that have this comment.
        .enabled(if: runsSlowTests, "slow: runs in a release build, or with --filter")
    }
}

private var runsSlowTests: Bool {
    #if DEBUG
        CommandLine.arguments.contains { $0 == "--filter" || $0.hasPrefix("--filter=") }
    #else
        true
    #endif
}
