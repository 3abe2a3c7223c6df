import Glibc

/// Exits without running exit handlers and destructors: they would destroy data that other threads may still use.
package func exitProcess(code: Int32) -> Never {
    fflush(nil)
    _exit(code)
}
