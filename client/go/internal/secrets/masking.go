package secrets

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// Mask stands for a secret in tables and messages.
const Mask = "******"

// The lists are those of proto/src/model/secrets.rs. The replica's own masking cannot protect a file or a log.
const (
	secretWords = "accesskey|apikey|authkey|auth|conninfo|credential|credentials|dsn|key|pass|passphrase|passwd|" +
		"password|passwords|pwd|secret|secrets|token|tokens|webhook"
	secretWordEnds = "apikey|authtoken|masterauth|passphrase|passwd|password|requirepass|secret|secretkey|token|" +
		"userpass|primaryauth|sshpass"
	secretPairs    = "connection string|jaas config|webhook ur[li]|service account|secret name"
	secretLastWord = "pass(word|wd|phrase)|secret|token|credential|(api|access|auth|private|secret) ?key|dsn"

	// A last word that names a property of a secret, such as its length or location.
	harmlessWords = "algorithm|buffer|cache|chars|checks|class|count|dir|directory|enable|enabled|encryption|" +
		"expiration|expire|expiry|file|format|history|interval|length|level|lifetime|limit|max|method|min|mode|name|" +
		"number|path|plugin|policy|provider|ratio|required|reuse|rotation|rounds|size|source|threshold|timeout|ttl|" +
		"type|url|user|username|verify"

	// Words after which "key" is not a credential.
	keyKinds = "cache|foreign|hash|host|hot|index|partition|primary|public|range|routing|shard|sort|unique"
)

// These match a name's lowercase words, joined by spaces.
var (
	secretEnd        = lazy(`(\b(` + secretPairs + `)|(` + secretLastWord + `)s?) ?\d*$`)
	harmlessEnd      = lazy(`\b(` + harmlessWords + `)( \d+)?$`)
	ordinaryKey      = lazy(`\b(` + keyKinds + `) key\b`)
	keyWord          = lazy(`\bkey\b`)
	secretWord       = lazy(`(\b(` + secretWords + `)|` + secretWordEnds + `)\d*\b`)
	secretCollection = lazy(`\b(secrets?|passwords|credentials)\b`)
)

var (
	wordBoundary = lazy(`([a-z0-9])([A-Z])`)
	word         = lazy(`[\pL\pN]+`)

	// The name in "name=value" or "--name value".
	assignedName = lazy(`([\w.-]+)=[^\s&;]|--([\w.-]+)\s+[^\s-]`)

	credential = lazy(strings.Join([]string{
		`PRIVATE KEY-----`,
		`://[^\s/:@]*:[^\s/]+@`,
		`\w:[^\s/:]+@(tcp|unix)`,
		`(?i:password=)[^\s&;]`,
		`(?i:\bbearer\s+|\bauthorization:\s*basic\s+)[^\s'"]{8}`,
		`(?i:\bauthorization['"]:\s*['"])[^'"]{8}`,
		`(hooks\.slack\.com/services/|/api/webhooks/|webhook\.office\.com/)[^\s'"]`,
	}, "|"))
	tokenCandidate = lazy("(?:^|[\\s,;<>()'\"`=])([\\w.-]+)")
)

// The prefixes of well-known tokens, by the tokens' least length.
var tokenPrefixes = map[int][]string{
	20: {"unum_enroll_", "ghp_", "gho_", "ghs_", "glpat-", "xoxb-", "xoxp-", "xoxa-", "AKIA", "ASIA", "sk_live_", "hvs."},
	24: {"sk-"},
	30: {"github_pat_", "AIza", "npm_", "pypi-", "SG."},
	40: {"eyJ"},
}

// lazy defers the compilation, which a program without settings never needs.
func lazy(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// IsSecretName reports whether a setting's key, such as db.password, names a secret.
func IsSecretName(name string) bool {
	all := words(name)
	if secretEnd().MatchString(all) {
		return true
	}
	if harmlessEnd().MatchString(all) {
		return false
	}

	// Any word of the last segment counts. An earlier one must name a collection, as in secrets.db.
	trimmed := strings.TrimRight(name, "./[]:0123456789")
	last := words(trimmed[strings.LastIndexAny(trimmed, "./[]:")+1:])
	if ordinaryKey().MatchString(all) {
		last = keyWord().ReplaceAllString(last, "")
	}
	return secretWord().MatchString(last) || secretCollection().MatchString(all)
}

// IsSecretValue reports whether a value contains a credential, such as a URL with a password.
func IsSecretValue(value string) bool {
	if credential().MatchString(value) {
		return true
	}
	for _, match := range tokenCandidate().FindAllStringSubmatch(value, -1) {
		if isToken(match[1]) {
			return true
		}
	}
	for _, match := range assignedName().FindAllStringSubmatch(value, -1) {
		if name := match[1] + match[2]; name != "key" && IsSecretName(name) {
			return true
		}
	}
	return false
}

// Redact masks secret in a message. If a credential remains, it withholds the whole message.
func Redact(message, secret string) string {
	if secret != "" {
		quoted := strconv.Quote(secret)
		message = strings.NewReplacer(secret, Mask, quoted[1:len(quoted)-1], Mask).Replace(message)
	}
	if IsSecretValue(strings.ReplaceAll(message, Mask, " ")) {
		return "the reason is withheld, because it contains a credential"
	}
	return message
}

func isToken(text string) bool {
	for lengthMin, prefixes := range tokenPrefixes {
		for _, prefix := range prefixes {
			if len(text) >= lengthMin && strings.HasPrefix(text, prefix) {
				return true
			}
		}
	}
	return false
}

// words turns sslKey-file into "ssl key file".
func words(name string) string {
	spaced := strings.ToLower(wordBoundary().ReplaceAllString(name, "$1 $2"))
	return strings.Join(word().FindAllString(spaced, -1), " ")
}
