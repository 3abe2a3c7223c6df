"""describe.py manual|settings PROGRAM: prints the manual page or the commented configuration file.

Both are made from `PROGRAM help --json`, so they have every command and every setting of that build.
"""

import datetime
import json
import re
import subprocess
import sys
import textwrap

SETTINGS_HEAD = """\
# Settings of a Holdfast node. It reads them when it starts: systemctl restart holdfast
#
# Every node needs node-id and peers. It listens only on 127.0.0.1 until listen-host says otherwise.
# /usr/share/doc/holdfast/Operations/Installation.md sets up a cluster.
#
# A line '#name = value' shows the default. Capitals stand for the value of a setting without a fixed default.
# Each name may be set only once.
"""
PACKAGED = {"data": "/var/lib/holdfast"}

MANUAL_END = r""".SH EXIT STATUS
0 means success, 1 a failure, and 2 wrong arguments or settings.
.SH FILES
.TP
.I /etc/holdfast/holdfast.conf
settings of the node that the systemd unit
.B holdfast
starts
.TP
.I /var/lib/holdfast
data directory of that node, with the cluster key
.TP
.I /etc/holdfast/spool.env
flags of the spool that the systemd unit
.B holdfast\-spool
starts; its data is in
.I /var/lib/holdfast\-spool
.TP
.I /usr/share/holdfast/monitoring
scrape configuration and alert rules for Prometheus, and a dashboard for Grafana
.SH SEE ALSO
.I /usr/share/doc/holdfast/Operations/Installation.md
sets up a cluster. The pages beside it describe operation, security, backups and upgrades."""


def settings(described):
    yield SETTINGS_HEAD
    for setting in described["settings"]["node"]:
        name, placeholder, words, default = (setting[key] for key in ("name", "values", "help", "default"))
        if default and "|" in placeholder:
            words += f" ({placeholder})"
        yield textwrap.fill(words[0].upper() + words[1:], 100, initial_indent="# ", subsequent_indent="# ")
        yield f"{name} = {PACKAGED[name]}\n" if name in PACKAGED else f"#{name} = {default or placeholder}\n"


def roff(text):
    """Text in which no character has a meaning for the formatter."""
    for plain, escaped in (("\\", r"\e"), ("-", r"\-"), ("'", r"\(aq"), ("`", r"\(ga"), ("~", r"\(ti"), ("…", "...")):
        text = text.replace(plain, escaped)
    return re.sub(r"^\.", r"\\&.", text, flags=re.MULTILINE)


def flag_list(flags):
    for flag in flags:
        yield f".TP\n\\fB{roff(flag['label'])}\\fR\n{roff(flag['help'])}"


def command_section(command):
    yield f".SS {roff(command['name'])}\n{roff(command['summary'])}\n.PP\n\\fB{roff(command['usage'])}\\fR"
    yield from flag_list(command["flags"])
    for part in filter(None, command["details"].split("\n\n")):
        # Lines of a list or a table stay apart. Other lines are filled.
        yield ".PP\n" + roff(part).replace("\n", "\n.br\n" if "  " in part else "\n")
    for example in command["examples"]:
        yield f".PP\nExample: {roff(example)}"


def manual(described):
    version, purpose = described["title"].split(": ", 1)
    yield f'.TH HOLDFAST 1 {datetime.date.today()} "{version}"\n.nh\n.ad l'
    yield f".SH NAME\nholdfast \\- {roff(purpose.rstrip('.'))}"
    yield ".SH SYNOPSIS\nholdfast COMMAND [flags]"
    yield ".SH DESCRIPTION\nThe same program is the server and the command-line client. It has these commands:\n.PD 0"
    for command in described["commands"]:
        yield f".TP 22\n.B {roff(command['name'])}\n{roff(command['summary'])}"
    yield ".PD\n.SH COMMANDS\nDefaults are in square brackets."
    for command in described["commands"]:
        yield from command_section(command)
    yield f".SH COMMON FLAGS\n{roff(described['common']['details'])}"
    yield from flag_list(described["common"]["flags"])
    yield MANUAL_END


if __name__ == "__main__":
    output = subprocess.run([sys.argv[2], "help", "--json"], stdout=subprocess.PIPE, check=True).stdout
    print("\n".join({"manual": manual, "settings": settings}[sys.argv[1]](json.loads(output))))
