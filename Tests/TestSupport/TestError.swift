/// Error for a step of a test that did not give what the rest of the test needs.
package struct TestError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
