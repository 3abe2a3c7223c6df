import HoldfastCSystem

/// Makes a crashing process print what the failing thread was doing, for example after a broken invariant.
package enum ProcessTraps {
    /// Installs the signal handlers that print the text set by `note`. Call this once, before the first `note`.
    package static func announce() throws(SystemError) {
        if holdfast_announce_traps() < 0 { throw SystemError("watching for traps", errno: 22) }
    }

    /// Sets the text that is printed if the calling thread crashes.
    package static func note(_ text: String) { holdfast_trap_note(text) }
}
