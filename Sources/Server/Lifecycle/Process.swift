import Glibc
import HoldfastSystemIO

/// Makes `signals` end the process with exit code 0 during startup. `EventLoop.handleSignals` takes them over later.
func endProcess(on signals: [Int32]) {
    var set = sigset_t()
    sigemptyset(&set)
    for number in signals {
        signal(number) { _ in _exit(0) }
        sigaddset(&set, number)
    }
    // Unblock the signals: after `restartProcess`, the new program inherits the old program's signal mask.
    pthread_sigmask(SIG_UNBLOCK, &set, nil)
}

/// Starts this program again in the same process, with the same arguments. If this fails, ends the process.
func restartProcess() -> Never {
    fflush(nil)
    var arguments: [UnsafeMutablePointer<CChar>?] = CommandLine.arguments.map { strdup($0) }
    arguments.append(nil)
    execv("/proc/self/exe", arguments)
    endProcess(code: 1)
}
