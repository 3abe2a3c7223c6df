/// Chooses the mechanism of the login (KIP-43).
package struct SaslHandshakeRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.saslHandshake

    /// SASL mechanism: "PLAIN", "SCRAM-SHA-256", …
    package var mechanism = ""

    package init() {}
    package init(mechanism: String) { self.mechanism = mechanism }

    package mutating func fields(_ coder: inout some KafkaCoder) { coder.field(&mechanism) }
}

package struct SaslHandshakeResponse: KafkaResponseBody {
    package static let apiKey = ApiKey.saslHandshake

    package var errorCode: KafkaErrorCode = .none
    /// All mechanisms that the broker accepts.
    package var mechanisms: [String] = []

    package init() {}
    package init(errorCode: KafkaErrorCode = .none, mechanisms: [String]) {
        self.errorCode = errorCode
        self.mechanisms = mechanisms
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&errorCode)
        coder.field(&mechanisms)
    }
}
