/**
 * The shell scripts that the command `completion` prints. On Tab, a script asks this program for
 * the candidates, which `answer.ts` prints.
 */

import type { ProgramName } from '../../catalog/programs.js';

/** The shells for which there are completion scripts. */
export const SHELLS = ['bash', 'zsh', 'fish', 'powershell'] as const;

export type Shell = (typeof SHELLS)[number];

/** Returns the script that makes a shell complete the command line of a program. */
export function completionScript(
  shell: Shell,
  program: ProgramName,
  withDescriptions: boolean,
): string {
  return SCRIPTS[shell](program, withDescriptions ? '__complete' : '__completeNoDesc');
}

/** Returns the name of the shell function that completes the command line. */
function functionName(program: ProgramName): string {
  return `_${program.replaceAll('-', '_')}_completion`;
}

/*
 * To get the candidates, a script runs the program under the name that the user has typed, such as
 * `./etcdkit`. It never evaluates the rest of the command line. The script for bash passes the
 * whole line as one text, because bash's own list of words still contains the quotes and is split
 * at `=` and `:`. The program then splits the line, and returns quoted text. The other shells
 * remove and add the quotes themselves.
 */
const SCRIPTS: Readonly<Record<Shell, (program: ProgramName, request: string) => string>> = {
  bash: (program) => `# bash completion for ${program}

${functionName(program)}() {
  local program=\${1/#\\~/$HOME} ending line
  COMPREPLY=()
  case $(type -t -- "$program") in
    file | function) ;;
    *) program=${program} ;;
  esac
  {
    IFS= read -r ending
    while IFS= read -r line; do
      COMPREPLY+=("$line")
    done
  } < <("$program" __complete_bash "\${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null </dev/null)
  # Bash 3 has no compopt.
  if [[ $(type -t compopt) == builtin ]]; then
    [[ $ending == files ]] || compopt +o default
    [[ $ending != nospace ]] || compopt -o nospace
  fi
}

complete -o default -F ${functionName(program)} ${program}
`,

  zsh: (program, request) => `#compdef ${program}
# zsh completion for ${program}

_${program}() {
  local program=\${\${(Q)words[1]}/#\\~/$HOME} current=$PREFIX
  local -a reply paths
  [[ $compstate[quote] == "'" ]] || current=\${(Q)PREFIX}
  whence -- "$program" >/dev/null || program=${program}
  reply=("\${(@0)$("$program" ${request}_zsh "\${(@Q)words[2,CURRENT-1]}" "$current" 2>/dev/null </dev/null)}")
  local kind=$reply[1]
  reply=("\${(@)reply[2,-2]}")
  case $kind in
    files)
      [[ $current != -*=* ]] || compset -P '*='
      _files
      ;;
    described)
      _describe -t commands ${program} reply
      ;;
    values)
      paths=("\${(@M)reply:#*/}")
      reply=("\${(@)reply:#*/}")
      compadd -S '' -a paths
      compadd -a reply
      ;;
  esac
}

# The file can be sourced, or autoloaded as a function.
if [[ $funcstack[1] == _${program} ]]; then
  _${program} "$@"
else
  compdef _${program} ${program}
fi
`,

  fish: (program, request) => `# fish completion for ${program}

function ${functionName(program)}
    set -l words (commandline -opc)
    set -l token (commandline -ct)
    set -l current (string unescape -- $token; or string trim --left --chars '"\\'' -- $token)
    set -l reply ($words[1] ${request} $words[2..-1] "$current" 2>/dev/null </dev/null)
    set -l lead (string match --regex -- '^--?[^=]*=' "$current")
    for line in $reply
        switch $line
            case ':0'
                __fish_complete_path (string replace -- "$lead" '' "$current") | string replace --regex '^' -- "$lead"
            case ':*'
            case '*'
                printf '%s%s\\n' "$lead" $line
        end
    end
end

complete --command ${program} --no-files --arguments '(${functionName(program)})'
`,

  powershell: (program, request) => `# PowerShell completion for ${program}

Register-ArgumentCompleter -Native -CommandName '${program}' -ScriptBlock {
    param($wordToComplete, $commandAst, $cursorPosition)

    $program = $commandAst.GetCommandName()
    $words = @($commandAst.CommandElements | Select-Object -Skip 1 |
        Where-Object { $_.Extent.EndOffset -lt $cursorPosition } |
        ForEach-Object {
            if ($_ -is [System.Management.Automation.Language.StringConstantExpressionAst]) { $_.Value }
            else { $_.Extent.Text }
        })
    $current = "$wordToComplete"
    # Before version 7.3, PowerShell drops empty arguments.
    if ($current -eq '' -and ($PSVersionTable.PSVersion -lt [version]'7.3' -or $PSNativeCommandArgumentPassing -eq 'Legacy')) {
        $current = '""'
    }
    $lead = if ($wordToComplete -match '^--?[^=]*=') { $Matches[0] } else { '' }
    foreach ($line in @(& $program ${request} @words $current 2>$null)) {
        if ($line.StartsWith(':')) { break }
        $text, $description = $line -split "\`t", 2
        if (-not $description) { $description = $text }
        [System.Management.Automation.CompletionResult]::new("$lead$text", $text, 'ParameterValue', $description)
    }
}
`,
};
