import HoldfastAccess
import HoldfastAdminCore
import HoldfastBytes
import HoldfastGatewayCore

/// Alarms and metrics of logins with OAuth tokens.
extension AdminHandler {
    var tokenAlarms: [Alarm] {
        guard let keys = hub.tokens?.keys else { return [] }
        if keys.current?.count == 0 {
            let text = "The identity provider publishes no usable key, so node \(localID) refuses all tokens."
            let advice = "Let the provider sign with RS256, PS256 or ES256. An RSA key needs 2048 to 8192 bits."
            return [Alarm(code: .oauthKeysMissing, level: .red, node: localID, text: text, advice: advice)]
        }
        guard let problem = keys.problem else { return [] }
        let failure = "Node \(localID) cannot fetch the identity provider's keys: \(problem)."
        let advice = "Check the provider, the network, and the settings oauth-issuer, oauth-keys and oauth-ca-file."
        guard keys.current != nil, let age = keys.age else {
            let text = failure + " It has no usable keys, so no client can log in there with a token."
            return [Alarm(code: .oauthKeysMissing, level: .red, node: localID, text: text, advice: advice)]
        }
        // One lost request needs no operator.
        guard keys.consecutiveFailures > 1 else { return [] }
        let text = failure + " The last good keys stay in use for \((keys.settings.maximumAge - age).roughly)."
        return [Alarm(code: .oauthKeysStale, node: localID, text: text, advice: advice)]
    }

    func addTokenMetrics(to page: inout MetricsPage) {
        guard let tokens = hub.tokens else { return }
        let counts = tokens.counts
        let keys = tokens.keys
        for (result, count) in [
            ("accepted", counts.accepted), ("refused", counts.refused), ("unchecked", counts.unknown),
        ] {
            page.counter(
                "holdfast_oauth_tokens_total", "tokens of logins and renewals; an unchecked one is a temporary failure",
                count, labels: "result=\"\(result)\"")
        }
        page.counter(
            "holdfast_oauth_ended_connections_total",
            "connections closed because their token or its key was no longer valid",
            counts.endedConnections)
        for (result, count) in [("succeeded", keys.fetchCounts.succeeded), ("failed", keys.fetchCounts.failed)] {
            page.counter(
                "holdfast_oauth_key_fetches_total", "fetches of the identity provider's keys", count,
                labels: "result=\"\(result)\"")
        }
        page.gauge("holdfast_oauth_keys", "keys of the identity provider that are in use", keys.current?.count ?? 0)
        page.gauge(
            "holdfast_oauth_keys_age_seconds", "time since the last good fetch of the keys; -1 if there was none",
            keys.age?.wholeSeconds ?? -1)
    }
}
