import Glibc
import HoldfastSystemIO

/// Makes `signals` end the process with exit code 0 while it starts. `EventLoop.handleSignals` changes this later.
func endProcess(on signals: [Int32]) {
    var set = sigset_t()
    sigemptyset(&set)
    for number in signals {
        signal(number) { _ in _exit(0) }
        sigaddset(&set, number)
    }
    // After `restartProcess`, these signals are still blocked: a new program inherits the mask of the old one.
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
