"""Recognizes secrets by name and by value, so that they stay out of pushes, messages and the settings file.

The lists are those of `proto/src/model/secrets.rs`. The replica's own masking cannot protect the file or the log.
"""

import re

from .._mapping.models import MASK

_WORDS = (
    "accesskey|apikey|authkey|auth|conninfo|credential|credentials|dsn|key|pass|passphrase|passwd|"
    "password|passwords|pwd|secret|secrets|token|tokens|webhook"
)
_WORD_ENDS = (
    "apikey|authtoken|masterauth|passphrase|passwd|password|requirepass|secret|secretkey|token|userpass|"
    "primaryauth|sshpass"
)
_PAIRS = "connection string|jaas config|webhook ur[li]|service account|secret name"
# A last word that names a property of a secret, such as its length or location.
_HARMLESS = (
    "algorithm|buffer|cache|chars|checks|class|count|dir|directory|enable|enabled|encryption|expiration|"
    "expire|expiry|file|format|history|interval|length|level|lifetime|limit|max|method|min|mode|name|"
    "number|path|plugin|policy|provider|ratio|required|reuse|rotation|rounds|size|source|threshold|"
    "timeout|ttl|type|url|user|username|verify"
)
# Words after which `key` is not a credential.
_KEY_KINDS = "cache|foreign|hash|host|hot|index|partition|primary|public|range|routing|shard|sort|unique"

# These match a name's lowercase words, joined by spaces.
_SECRET_END = re.compile(
    rf"(\b({_PAIRS})|(pass(word|wd|phrase)|secret|token|credential|(api|access|auth|private|secret) ?key|dsn)s?) ?\d*$"
)
_HARMLESS_END = re.compile(rf"\b({_HARMLESS})( \d+)?$")
_ORDINARY_KEY = re.compile(rf"\b({_KEY_KINDS}) key\b")
_SECRET_WORD = re.compile(rf"(\b({_WORDS})|{_WORD_ENDS})\d*\b")
_SECRET_COLLECTION = re.compile(r"\b(secrets?|passwords|credentials)\b")

# In each of these, the first group precedes the secret.
_CREDENTIALS = [
    re.compile(r"(://[^\s/:@]{0,256}:)[^\s/]{1,256}(?=@)"),
    re.compile(r"(\w:)[^\s/:]{1,256}(?=@(?:tcp|unix))"),
    re.compile(r"(password=)[^\s&;]+", re.IGNORECASE),
    re.compile(r"(\bbearer\s+|\bauthorization:\s*basic\s+)[^\s'\"]{8,}", re.IGNORECASE),
    re.compile(r"(hooks\.slack\.com/services/|/api/webhooks/|webhook\.office\.com/)[^\s'\"]+"),
    re.compile(
        r"(^|[\s,;<>()'\"`=])(?:(?=[\w.-]{20})(?:unum_enroll_|gh[pos]_|glpat-|xox[bpa]-|A[KS]IA|sk_live_|hvs\.)"
        r"|(?=[\w.-]{24})sk-|(?=[\w.-]{30})(?:github_pat_|AIza|npm_|pypi-|SG\.)|(?=[\w.-]{40})eyJ)[\w.-]+"
    ),
]
# The name in `name=value` or in `--name value`.
_ASSIGNED_NAME = re.compile(r"(?<![\w.-])(?:([\w.-]{1,64})=(?=[^\s&;])|--([\w.-]{1,64})\s+(?=[^\s-]))")


def looks_secret(key: str, value: str) -> bool:
    if _is_secret_name(key) or "PRIVATE KEY-----" in value or any(one.search(value) for one in _CREDENTIALS):
        return True
    names = (assigned or flag for assigned, flag in _ASSIGNED_NAME.findall(value))
    return any(name != "key" and _is_secret_name(name) for name in names)


def mask_credentials(text: str) -> str:
    for credential in _CREDENTIALS:
        text = credential.sub(rf"\1{MASK}", text)
    return text


def _is_secret_name(name: str) -> bool:
    words = _words(name)
    if _SECRET_END.search(words):
        return True
    if _HARMLESS_END.search(words):
        return False

    # Any word of the last segment counts. An earlier one must name a collection, as in `secrets.db`.
    last_segment = re.split(r"[./\[\]:]", name.rstrip("./[]:0123456789"))[-1]
    own = _words(last_segment)
    if _ORDINARY_KEY.search(words):
        own = re.sub(r"\bkey\b", "", own)
    return bool(_SECRET_WORD.search(own) or _SECRET_COLLECTION.search(words))


def _words(name: str) -> str:
    """`sslKey-file` becomes `ssl key file`."""
    return " ".join(re.findall(r"[^\W_]+", re.sub(r"(?<=[a-z0-9])(?=[A-Z])", " ", name).lower()))
