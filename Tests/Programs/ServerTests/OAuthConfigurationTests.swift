import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import Testing

@testable import HoldfastConfiguration

struct OAuthConfigurationTests {
    private func access(_ changes: [String: String] = [:]) throws(ConfigurationError) -> AccessConfiguration {
        let usual = ["oauth-issuer": "https://id.example/realm/", "oauth-audience": "a"]
        return try AccessConfiguration(SettingValues(usual.merging(changes) { $1 }.filter { !$0.value.isEmpty }))
    }

    @Test func twoSettingsCloseAllPorts() throws {
        let access = try access()
        #expect(access.checksClients && access.listeners.allSatisfy(\.listener.needsAuthentication))
        let (oauth, defaults) = (try #require(access.oauth), ProviderKeys.Settings())
        let url = try #require(ProviderURL("https://id.example/realm/.well-known/openid-configuration"))
        #expect(oauth.location == .discovery(url) && url.origin == "https://id.example")
        #expect(oauth.keys.refreshInterval == defaults.refreshInterval && oauth.keys.maximumAge == defaults.maximumAge)
        #expect(
            try self.access(["oauth-issuer": "name", "oauth-keys": "/etc/a:b"]).oauth?.location == .file("/etc/a:b"))
    }

    @Test func aDefaultNeedsNoIssuer() throws {
        #expect(try access(["oauth-issuer": "", "oauth-audience": "", "oauth-user-claim": "sub"]).oauth == nil)
    }

    @Test(arguments: [
        ("oauth-issuer", "", "oauth-audience needs oauth-issuer"), ("oauth-audience", "", "needs oauth-audience"),
        ("oauth-issuer", "http://id.example", "is not an https:// URL"),
        ("oauth-keys", "http://127.0.0.1:1@id.example/keys", "is neither an https:// URL nor a file"),
        ("oauth-keys", "file:///etc/keys", "is neither an https:// URL nor a file"),
        ("oauth-keys-max-age-ms", "1000", "at least twice"), ("super-users", "User:oauth:ann", "give it ACLs instead"),
    ]) func mistakesAreNamed(name: String, value: String, expected: String) {
        let error = #expect(throws: ConfigurationError.self) { try access([name: value]) }
        #expect(error?.description.contains(expected) == true)
    }
}
