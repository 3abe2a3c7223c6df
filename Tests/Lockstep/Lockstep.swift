import Dispatch
import Synchronization
import Testing

/// Executor on which the tasks of a test alternate with the thread of a simulated network.
///
/// A simulated clock may move only while all tasks are suspended. Another thread cannot tell a suspended task from one
/// that waits for a core, so this executor counts the tasks that can run. The order of events is the same in each run.
///
/// Give the suite the trait `.lockstep`. Child tasks inherit the executor, but an unstructured task needs
/// `Task(executorPreference: Lockstep.shared)`. Use `LockstepActor` in place of `MainActor`.
package final class Lockstep: TaskExecutor {
    package static let shared = Lockstep()

    private let queue = DispatchQueue(label: "lockstep")
    /// Number of jobs that are queued or running.
    private let runnable = Atomic(0)

    /// Runs `step` on the calling thread as soon as all tasks are suspended. No task runs until it returns.
    package func whenSuspended<Value>(_ step: () -> Value) -> Value {
        while true {
            let result: Value? = queue.sync { runnable.load(ordering: .sequentiallyConsistent) == 0 ? step() : nil }
            if let result { return result }
        }
    }

    /// Stops the process unless the calling task runs on this executor.
    package func requireCurrent() { dispatchPrecondition(condition: .onQueue(queue)) }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        submit { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    fileprivate func submit(_ work: @escaping @Sendable () -> Void) {
        runnable.add(1, ordering: .sequentiallyConsistent)
        queue.async {
            work()
            self.runnable.subtract(1, ordering: .sequentiallyConsistent)
        }
    }
}

/// Global actor whose jobs run in `Lockstep`, for tests of actor isolation.
@globalActor package actor LockstepActor {
    package static let shared = LockstepActor()

    private final class Executor: SerialExecutor {
        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            Lockstep.shared.submit { job.runSynchronously(on: self.asUnownedSerialExecutor()) }
        }
    }

    private let executor = Executor()

    package nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }
}

/// Runs each test of a suite on `Lockstep`.
package struct LockstepTrait: SuiteTrait, TestTrait, TestScoping {
    package var isRecursive: Bool { true }

    package func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        try await withTaskExecutorPreference(Lockstep.shared, operation: function)
    }
}

extension Trait where Self == LockstepTrait {
    package static var lockstep: Self { Self() }
}
