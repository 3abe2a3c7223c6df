import HoldfastCSystem

/// Makes a crashing process print what the failing thread was doing, for example after a broken invariant.
package enum CrashReporter {
    /// Installs the signal handlers that print the text set by `setContext`. Call this once, before `setContext`.
    package static func install() throws(SystemError) {
        if holdfast_announce_traps() < 0 { throw SystemError("watching for traps", errno: 22) }
    }

    /// Sets the text that is printed if the calling thread crashes.
    package static func setContext(_ text: String) { holdfast_trap_note(text) }
}
