import Glibc
import HoldfastSystemIO

/// Makes `signals` terminate the process with exit code 0 during startup. `EventLoop.handleSignals` takes them over
/// later.
func exitProcess(on signals: [Int32]) {
    var set = sigset_t()
    sigemptyset(&set)
    for number in signals {
        signal(number) { _ in _exit(0) }
        sigaddset(&set, number)
    }
    // Unblock the signals: after `restartProcess`, the new program inherits the old program's signal mask.
    pthread_sigmask(SIG_UNBLOCK, &set, nil)
}

/// Keeps a signal pending until `EventLoop.handleSignals` takes it over.
func postpone(signal number: Int32) {
    // The handler covers threads that do not block the signal, which would otherwise terminate the process.
    signal(number) { _ in }
    var set = sigset_t()
    sigemptyset(&set)
    sigaddset(&set, number)
    pthread_sigmask(SIG_BLOCK, &set, nil)
}

/// Starts this program again in the same process, with the same arguments. If this fails, terminates the process.
/// With `keepsName`, `ps` still shows the program's name, unless its file has been replaced.
func restartProcess(keepsName: Bool = false) -> Never {
    fflush(nil)
    var arguments: [UnsafeMutablePointer<CChar>?] = CommandLine.arguments.map { strdup($0) }
    arguments.append(nil)
    if keepsName, let path = realpath("/proc/self/exe", nil) { execv(path, arguments) }
    execv("/proc/self/exe", arguments)
    exitProcess(code: 1)
}
