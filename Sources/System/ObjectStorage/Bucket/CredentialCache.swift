import HoldfastBytes
import HoldfastPorts

/// Gives each request its credentials. A temporary key is renewed at half its life, while requests still use it.
final class CredentialCache {
    typealias Completion = (Result<Credentials, ObjectStoreError>) -> Void

    /// Time after a failed renewal for which a valid key is used without another attempt.
    private static let pause = Duration.seconds(5)

    private let settings: BucketSettings
    private let send: (HTTPCall, @escaping HTTPClient.Completion) -> Void
    /// Returns milliseconds since 1970.
    private let now: () -> Int64
    /// The temporary key, with the times from which it is renewed, and from which it is not used.
    private var held: (key: Credentials, renewMs: Int64, endMs: Int64)?
    private var isFetching = false
    private var pending: [Completion] = []

    init(
        _ settings: BucketSettings, now: @escaping () -> Int64,
        send: @escaping (HTTPCall, @escaping HTTPClient.Completion) -> Void
    ) {
        self.settings = settings
        self.now = now
        self.send = send
    }

    func withCredentials(_ use: @escaping Completion) {
        guard let held, now() < held.endMs else {
            pending.append(use)
            return fetch()
        }
        use(.success(held.key))
        if now() >= held.renewMs { fetch() }
    }

    /// The store has refused a request. The key may be revoked, or this machine's clock may be late.
    func onRefused() {
        if let renewMs = held?.renewMs { held?.renewMs = min(renewMs, now() + Self.pause.wholeMilliseconds) }
    }

    private func fetch() {
        guard !isFetching else { return }
        do {
            switch try CredentialSource(settings) {
            case .known(let key): onFetched(.success(key))
            case .service(let call, let isSTS):
                isFetching = true
                send(call) { [self] result in
                    onFetched(Result { () throws(ObjectStoreError) in try key(in: result.get(), isSTS: isSTS) })
                }
            }
        } catch {
            onFetched(.failure(error))
        }
    }

    private func key(in answer: HTTPAnswer, isSTS: Bool) throws(ObjectStoreError) -> Credentials {
        let key = try CredentialSource.credentials(in: answer, isSTS: isSTS)
        guard key.expiresMs ?? .max > now() else {
            throw ObjectStoreError(.refused, "new credentials have already expired; correct the clock with NTP")
        }
        return key
    }

    private func onFetched(_ result: Result<Credentials, ObjectStoreError>) {
        isFetching = false
        let time = now()
        if case .success(let key) = result, let expiresMs = key.expiresMs {
            let life = expiresMs - time
            // The last twentieth is a margin for a request on its way.
            held = (key, renewMs: time + life / 2, endMs: expiresMs - life / 20)
        } else {
            held?.renewMs = time + Self.pause.wholeMilliseconds
        }
        let served = pending
        pending = []
        for use in served { use(result) }
    }
}
