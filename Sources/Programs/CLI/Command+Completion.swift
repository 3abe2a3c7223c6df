import HoldfastCLICore

extension Command {
    /// Prints the completion script for a shell. The script calls this command again, with the words typed so far.
    static let completion = Command(
        "completion", "print a shell completion script", operands: "[WORD]...",
        flags: [Flag("shell", "bash|zsh|fish", "your shell", need: .required, isOperand: true)],
        details: """
            To install it:
              bash   add to ~/.bashrc:                 eval "$(holdfast completion bash)"
              zsh    add to ~/.zshrc after compinit:   eval "$(holdfast completion zsh)"
              fish   run once:   holdfast completion fish > ~/.config/fish/completions/holdfast.fish

            The script calls 'holdfast completion SHELL -- WORD...' with the words typed so far, which prints the
            candidates for the last word, one per line.
            """,
        examples: ["holdfast completion bash"]
    ) { arguments throws(CommandError) in
        let shell = try arguments.choice("shell", Shell.self)
        guard !arguments.operands.isEmpty else {
            try Output.printAll(shell.script)
            return 0
        }
        let candidates = Completion(commands: all, known: knownValues).candidates(for: arguments.operands)
        try Output.printAll(candidates.map { "\($0.word)\t\($0.help)\n" }.joined())
        return 0
    }
}
