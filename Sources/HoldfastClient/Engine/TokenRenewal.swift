import HoldfastBytes

/// Asks the application for a new OAuth token before the one of a connection expires. If none comes, the broker closes
/// the connection, and the next one asks again.
final class TokenRenewal {
    private static let shortestPause = Duration.milliseconds(100)

    private let engine: ClientEngine
    private var timer: ClientTimer?
    private var cancelRequest: (() -> Void)?

    init(_ engine: ClientEngine) { self.engine = engine }

    /// Time until a JWT expires, by this machine's clock; nil if `token` does not tell.
    func lifetime(of token: String) -> Duration? {
        let parts = ByteString(token).split(separator: ".")
        guard parts.count == 3, let payload = Base64URL.decode(parts[1]),
            case .success(let claims) = Result(catching: { try JSONValue(parsing: payload.text) }),
            let seconds = claims["exp"]?.int, (0...1 << 40).contains(seconds)
        else { return nil }
        return .milliseconds(seconds.converted(from: .seconds, to: .milliseconds) - engine.network.wallMilliseconds)
    }

    /// Calls `renew` once, with the first token that differs from `current`. The attempts begin when two thirds of
    /// `lifetime` have passed.
    func schedule(replacing current: String, within lifetime: Duration, _ renew: @escaping (String) -> Void) {
        cancel()
        guard let credentials = engine.settings.credentials, credentials.mechanism == .oauthBearer else { return }
        let lifetime = min(lifetime, .days(1))
        let end = engine.now + lifetime
        timer = engine.after(max(lifetime / 3 * 2, Self.shortestPause)) { [self] in
            cancelRequest = engine.password(of: credentials) { [self] result in
                cancelRequest = nil
                if case .success(let token) = result, !token.utf8.elementsEqual(current.utf8) { return renew(token) }
                let left = self.lifetime(of: current) ?? end - engine.now
                if left > .zero { schedule(replacing: current, within: left / 2, renew) }
            }
        }
    }

    func cancel() {
        timer.take()?.cancel()
        cancelRequest.take()?()
    }
}
