/// Generates shell completion scripts from the same specifications as the help text.
public enum Completions {
    /// A shell for which `bored` can generate a tab completion script.
    public enum Shell: String, CaseIterable, Sendable {
        case bash, zsh, fish
    }

    public static func script(for shell: Shell, of commands: [CommandSpecification]) -> String {
        switch shell {
        case .bash: bash(commands)
        case .zsh: zsh(commands)
        case .fish: fish(commands)
        }
    }

    /// The subcommand names to offer as completions after `bored`, or after a group such as `bored
    /// model`, with their summaries.
    private static func words(
        after group: String?, of commands: [CommandSpecification]
    ) -> [(name: String, summary: String)] {
        var words: [(name: String, summary: String)] = []
        for command in commands {
            let parts = command.name.split(separator: " ").map(String.init)
            if let group {
                if parts.count == 2, parts[0] == group { words.append((parts[1], command.summary)) }
            } else if !words.contains(where: { $0.name == parts[0] }) {
                let isGroup = parts.count > 1
                words.append((parts[0], isGroup ? "\(parts[0]) commands" : command.summary))
            }
        }
        return words
    }

    /// The names of the CLI's command groups, such as `model` in `bored model list`.
    private static func groups(of commands: [CommandSpecification]) -> [String] {
        words(after: nil, of: commands).map(\.name)
            .filter { !words(after: $0, of: commands).isEmpty }
    }

    private static func takesFile(_ option: OptionSpecification) -> Bool {
        ["FILE", "DIR", "MODEL=FILE"].contains(option.form)
    }

    private static func takesModel(_ option: OptionSpecification) -> Bool {
        [.model, .draft].contains(option.name)
    }

    /// What shell completion offers for a command's positional argument: model names, files or
    /// both.
    private enum Operand {
        case model, modelOrFile, file
    }

    private static func operand(of command: CommandSpecification) -> Operand {
        if command.operands.contains("SOURCE") { return .modelOrFile }
        let isModel =
            command.operands.contains("MODEL")
            || ["model remove", "model load", "model unload", "stop"].contains(command.name)
        return isModel ? .model : .file
    }

    /// The shell command that completion scripts run to list the available model names, one per
    /// line.
    private static let models = "bored help --model-names 2> /dev/null"

    /// Single-quotes a string for bash and zsh. Fish escapes a quote as `\'` instead.
    private static func quoted(_ text: String) -> String {
        "'" + text.replacing("'", with: "'\\''") + "'"
    }

    // MARK: bash

    /// The fixed start of the bash completion script. It rejoins words, because bash splits them at
    /// colons and equals signs and replaces only the last part.
    private static let bashStart = #"""
        # bash completion for bored: bored help --completions bash
        # Completes model names, ignoring case. Names may contain spaces and colons.
        _bored_models() {
            local typed=$1 open= name rest
            case $typed in [\"\']*) open=${typed:0:1} typed=${typed:1} ;; esac
            typed=${typed//\\/}
            compopt +o filenames 2> /dev/null
            while IFS= read -r name; do
                [[ ${name,,} == "${typed,,}"* ]] || continue
                if [ -z "$open" ]; then
                    printf -v name %q "$name"
                    rest=$typed
                    while [[ $COMP_WORDBREAKS == *:* && $rest == *:* ]]; do
                        name=${name#*:} rest=${rest#*:}
                    done
                fi
                COMPREPLY+=("$name")
            done < <(@models@)
        }
        _bored() {
            local -a words=()
            local part rest=$COMP_LINE
            for part in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
                if [[ ${#words[@]} == 0 || $rest == [[:space:]]* ]]; then words+=(""); fi
                rest=${rest#"${rest%%[![:space:]]*}"}
                rest=${rest#"$part"}
                words[${#words[@]}-1]+=$part
            done
            local count=$((${#words[@]} - 1))
            local word=${words[count]} previous=${words[count-1]} command=${words[1]}
            local options= valued= files= models= operand=
            case $word in --*=*) previous=${word%%=*} word=${word#*=} ;; esac
            COMPREPLY=()

        """#

    private static func bash(_ commands: [CommandSpecification]) -> String {
        func list(_ words: [String]) -> String { words.joined(separator: " ") }
        func names(_ options: [OptionSpecification]) -> String {
            list(options.map { "--\($0.name)" })
        }
        var lines = [
            bashStart.replacing("@models@", with: models) + "    if [ \"$count\" = 1 ]; then",
            "        COMPREPLY=($(compgen -W \"\(list(words(after: nil, of: commands).map(\.name)))"
                + " --help --version\" -- \"$word\"))", "        return", "    fi",
        ]
        for group in groups(of: commands) {
            lines += [
                "    if [ \"$command\" = \(group) ]; then",
                "        if [ \"$count\" = 2 ]; then",
                "            COMPREPLY=($(compgen -W "
                    + "\"\(list(words(after: group, of: commands).map(\.name)))\" -- \"$word\"))",
                "            return", "        fi", "        command=\"\(group) ${words[2]}\"",
                "    fi",
            ]
        }
        lines.append("    case $command in")
        for command in commands {
            let valued = command.options.filter { $0.kind != .flag }
            lines += [
                "    \(quoted(command.name)))",
                "        options=\"\(names(command.options)) --help\"",
                "        valued=\" \(names(valued)) \"",
                "        files=\" \(names(valued.filter(takesFile))) \"",
                "        models=\" \(names(valued.filter(takesModel))) \"",
                "        operand=\(operand(of: command)) ;;",
            ]
        }
        lines += [
            "    esac", "    case $valued in",
            "    *\" $previous \"*)",
            "        case $models in *\" $previous \"*) _bored_models \"$word\" ;; esac",
            "        case $files in",
            "        *\" $previous \"*) COMPREPLY=($(compgen -f -- \"$word\")) ;;", "        esac",
            "        return ;;", "    esac", "    case $word in",
            "    -*) COMPREPLY=($(compgen -W \"$options\" -- \"$word\")) ; return ;;", "    esac",
            "    case $operand in model*) _bored_models \"$word\" ;; esac",
            "    if [[ $operand == file || "
                + "$operand == modelOrFile && ${#COMPREPLY[@]} == 0 ]]; then",
            "        compopt -o filenames 2> /dev/null",
            "        COMPREPLY=($(compgen -f -- \"$word\"))", "    fi", "}",
            "complete -o filenames -F _bored bored",
        ]
        return lines.joined(separator: "\n") + "\n"
    }

    // MARK: zsh

    private static func zsh(_ commands: [CommandSpecification]) -> String {
        func described(_ words: [(name: String, summary: String)]) -> String {
            words.map { quoted("\($0.name):\($0.summary)") }.joined(separator: " ")
        }
        var lines = [
            "#compdef bored", "# zsh completion for bored: bored help --completions zsh",
            "# Completes model names, ignoring case.", "_bored_models() {",
            "    local -a names", "    names=(\"${(@f)$(\(models))}\")",
            "    compadd -M 'm:{[:lower:][:upper:]}={[:upper:][:lower:]}' -a names", "}",
            "_bored_sources() {",
            "    _alternative 'models:model:_bored_models' 'files:file:_files'", "}",
            "_bored() {",
            "    local command=$words[2]", "    local -a names",
            "    if (( CURRENT == 2 )); then",
            "        names=(\(described(words(after: nil, of: commands))))",
            "        _describe command names", "        return", "    fi",
        ]
        for group in groups(of: commands) {
            lines += [
                "    if [[ $command == \(group) ]]; then", "        if (( CURRENT == 3 )); then",
                "            names=(\(described(words(after: group, of: commands))))",
                "            _describe command names", "            return", "        fi",
                "        command=\"\(group) $words[3]\"", "        shift words",
                "        (( CURRENT-- ))",
                "    fi",
            ]
        }
        lines += ["    shift words", "    (( CURRENT-- ))", "    case $command in"]
        for command in commands {
            let options = command.options.map { option in
                let repeated = if case .list = option.kind { "*" } else { "" }
                let value = option.kind == .flag ? "" : ":\(escapedForZsh(option.form)):"
                return quoted(
                    "\(repeated)--\(option.name)[\(escapedForZsh(option.help))]\(value)"
                        + (takesFile(option) ? "_files" : takesModel(option) ? "_bored_models" : "")
                )
            }
            lines.append("    \(quoted(command.name))) _arguments \\")
            lines += (options + ["'--help[show help]'"]).map { "        \($0) \\" }
            switch operand(of: command) {
            case .model: lines.append("        '1:model:_bored_models' ;;")
            case .modelOrFile: lines.append("        '1:model:_bored_sources' ;;")
            case .file: lines.append("        '*:file:_files' ;;")
            }
        }
        lines += ["    esac", "}", "_bored \"$@\""]
        return lines.joined(separator: "\n") + "\n"
    }

    private static func escapedForZsh(_ text: String) -> String {
        text.replacing(":", with: "\\:").replacing("[", with: "(").replacing("]", with: ")")
    }

    // MARK: fish

    private static func fish(_ commands: [CommandSpecification]) -> String {
        func quoted(_ text: String) -> String { "'" + text.replacing("'", with: "\\'") + "'" }
        var lines = [
            "# fish completion for bored: bored help --completions fish",
            "# True if the words typed so far equal the arguments.", "function __bored_is",
            "    set -l words (commandline -opc)[2..]", "    test \"$words\" = \"$argv\"", "end",
            "# True if the words typed so far start with the arguments.", "function __bored_in",
            "    set -l words (commandline -opc)[2..]",
            "    string match -q -- \"$argv *\" \"$words \"", "end",
            "# Lists model names.", "function __bored_models", "    \(models)", "end",
            "complete -c bored -n '__bored_is' -f",
        ]
        for group in [nil] + groups(of: commands).map(Optional.some) {
            for (name, summary) in words(after: group, of: commands) {
                let place = group.map { "__bored_is \($0)" } ?? "__bored_is"
                lines.append("complete -c bored -n '\(place)' -f -a \(name) -d \(quoted(summary))")
            }
        }
        for command in commands {
            let operand = operand(of: command)
            if operand != .file {
                lines.append(
                    "complete -c bored -n '__bored_in \(command.name)'"
                        + (operand == .model ? " -f" : "") + " -a '(__bored_models)'")
            }
            for option in command.options {
                var value = option.kind == .flag ? "" : takesFile(option) ? " -r" : " -x"
                if takesModel(option) { value += " -a '(__bored_models)'" }
                lines.append(
                    "complete -c bored -n '__bored_in \(command.name)' -l \(option.name)\(value) "
                        + "-d \(quoted(option.help))")
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
