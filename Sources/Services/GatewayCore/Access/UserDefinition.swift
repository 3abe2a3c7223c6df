import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastNamePatterns
import HoldfastOperations

package enum UserError: Error, Equatable, Sendable {
    case invalid(String)
    case unknownUser(ByteString)
    case unknownVirtualHost(ByteString)
    case noPermission
    case failed(OperationError)
}

/// A user as an operator describes it.
package struct UserDefinition: Sendable {
    package enum Password: Equatable, Sendable {
        /// An existing user keeps the password, and a new one gets none.
        case keep
        /// The user can log in only with a certificate.
        case none
        case text(ByteSlice)
        case hash(PasswordHash)
    }

    package let name: ByteString
    package var password: Password
    /// New tags; nil keeps the old ones.
    package let tags: [ByteString]?

    package init(name: ByteString, password: Password, tags: [ByteString]?) {
        self.name = name
        self.password = password
        self.tags = tags
    }

    package func validate() throws(UserError) {
        let longest = NameKind.user.maximumBytes
        let longestTag = NameKind.tag.maximumBytes
        guard (1...longest).contains(name.count) else {
            throw .invalid("a user name must be 1 to \(longest) bytes")
        }
        if Principal.user(name) == Principal.anonymous {
            throw .invalid("the name \(name) stands for unauthenticated clients")
        }
        if let reason = Principal.reservation(ofUser: name) { throw .invalid(reason) }
        if let tags, tags.count > 32 || tags.contains(where: { !(1...longestTag).contains($0.count) }) {
            throw .invalid("a user may have 32 tags of 1 to \(longestTag) bytes")
        }
        switch password {
        case .text(let text) where !(1...1_024).contains(text.count):
            throw .invalid("a password must be 1 to 1024 bytes")
        case .hash(let hash) where hash.bytes.count != PasswordHash.saltBytes + hash.mechanism.digest.size:
            throw .invalid("the size of the password hash does not match its algorithm")
        default: break
        }
    }
}

extension PasswordHash {
    init(_ mechanism: ScramMechanism, of password: ByteSlice, salt: ByteSlice) {
        let salt = Array(salt.array.prefix(Self.saltBytes))
        self.init(mechanism, bytes: ByteSlice(salt + mechanism.digest.hash(ByteSlice(salt + password.array)).array))
    }

    /// Whether this is the hash of `password`. As in RabbitMQ, an empty password never fits.
    func matches(_ password: ByteSlice) -> Bool {
        !password.isEmpty && Self(mechanism, of: password, salt: bytes).bytes.isEqualInConstantTime(to: bytes)
    }
}

extension VirtualHostPermission {
    package func validate() throws(UserError) {
        for (name, pattern) in [("configure", configure), ("write", write), ("read", read)] where !pattern.isEmpty {
            do { _ = try SearchPattern(pattern.description) } catch {
                throw .invalid("invalid pattern for '\(name)': \(error)")
            }
        }
    }
}
