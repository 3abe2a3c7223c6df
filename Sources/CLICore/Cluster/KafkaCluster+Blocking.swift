import HoldfastBlockingClient
import HoldfastClient

extension KafkaCluster {
    package var bootstrap: [HoldfastBlockingClient.BrokerAddress] { settings.bootstrap.compactMap { .init($0) } }

    /// Converts the settings for the parts that use the blocking client.
    package func blockingSettings() throws(CommandError) -> HoldfastBlockingClient.ClientSettings {
        var old = HoldfastBlockingClient.ClientSettings()
        if let tls = settings.tls {
            var own = HoldfastBlockingClient.TLSSettings()
            (own.authorities, own.certificate, own.key) = (tls.authorities, tls.certificate, tls.key)
            own.verifiesBrokers = tls.verifiesBrokers
            old.tls = own
        }
        if let login = settings.login, let mechanism = LoginSettings.Mechanism(rawValue: login.mechanism.name) {
            old.login = .init(user: login.user, password: try ThreadExecutor.run(login.password), mechanism: mechanism)
        }
        return old
    }
}
