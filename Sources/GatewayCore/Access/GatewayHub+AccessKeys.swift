import HoldfastBroker
import HoldfastBytes

extension GatewayHub {
    /// Secret with which a user signs its requests; nil if it has none. Only the check of a login may use it.
    package func signingSecret(of user: ByteString) -> ByteSlice? { broker.accessKey(of: user) }
}
