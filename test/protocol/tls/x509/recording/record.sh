#!/usr/bin/env bash
# Creates typical certificates with openssl, verifies each with Go, and writes the results to
# ../verdicts.json. Needs openssl and go; the tests need neither.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
go build -o judge "$here/main.go"
NOW=2030-01-01T00:00:00Z
EC='ec -pkeyopt ec_paramgen_curve:P-256'

# key NAME [ALGORITHM...]
key() { local name=$1; shift; openssl genpkey -algorithm ${*:-$EC} -out "$name.key" 2>/dev/null; }
# root NAME DAYS EXTENSIONS [SUBJECT]
root() {
  [ -f "$1.key" ] || key "$1"
  printf '[req]\ndistinguished_name=dn\n[dn]\n[v3]\n%b' "$3" >"$1.cnf"
  openssl req -x509 -new -key "$1.key" -days "$2" -subj "${4:-/CN=$1}" -config "$1.cnf" -extensions v3 -out "$1.pem"
}
# cert NAME ISSUER EXTENSIONS [SUBJECT] [OPTIONS...]
cert() {
  local name=$1 issuer=$2 extensions=$3 subject=${4:-/CN=$1}
  shift 3; [ $# = 0 ] || shift
  [ -f "$name.key" ] || key "$name"
  openssl req -new -key "$name.key" -subj "$subject" -out "$name.csr" -utf8
  printf '%b' "$extensions" >"$name.ext"
  local extfile=(-extfile "$name.ext"); [ -n "$extensions" ] || extfile=()
  [[ "$*" = *-set_serial* ]] || set -- "$@" -set_serial "0x1$(openssl rand -hex 8)"
  openssl x509 -req -in "$name.csr" -CA "$issuer.pem" -CAkey "$issuer.key" -days 36500 "${extfile[@]}" "$@" -out "$name.pem" 2>/dev/null
}
# verdict NAME CHAIN ROOTS [HOST] [PURPOSE] [TIME]
verdict() { printf '%s|%s|%s|%s|%s|%s\n' "$1" "$2" "$3" "${4-}" "${5:-server}" "${6:-$NOW}" >>cases; }

CA='basicConstraints=critical,CA:TRUE\n'
SIGN="${CA}keyUsage=critical,keyCertSign,cRLSign\n"
LOCAL='subjectAltName=IP:127.0.0.1,DNS:localhost\n'

root ca 36500 "$SIGN"
root other 36500 "$SIGN"
cert server ca "$LOCAL"
verdict 'signed by the root' server.pem ca.pem 127.0.0.1
verdict 'signed by another authority' server.pem other.pem 127.0.0.1
verdict 'no root at all' server.pem '' 127.0.0.1
root ca2 36500 "$SIGN" /CN=ca
verdict 'an authority of the same name' server.pem ca2.pem 127.0.0.1
verdict 'an authority of the same name beside the right one' server.pem 'ca2.pem ca.pem' 127.0.0.1
verdict 'the root in the chain alone' 'server.pem ca.pem' other.pem 127.0.0.1
verdict 'the leaf itself is trusted' server.pem server.pem 127.0.0.1
root self 36500 "$LOCAL"
verdict 'signed by itself' self.pem ca.pem 127.0.0.1
verdict 'signed by itself and trusted' self.pem self.pem 127.0.0.1
# A flipped bit in the signature.
openssl x509 -in server.pem -outform DER -out server.der
node -e 'const f=require("fs"),b=f.readFileSync("server.der");b[b.length-1]^=1;f.writeFileSync("bad.der",b)'
openssl x509 -inform DER -in bad.der -out tampered.pem
verdict 'a tampered signature' tampered.pem ca.pem 127.0.0.1
node -e 'const f=require("fs"),b=f.readFileSync("server.der"),i=b.lastIndexOf("localhost");b[i]^=1;f.writeFileSync("bad.der",b)'
openssl x509 -inform DER -in bad.der -out renamed.pem
verdict 'a tampered name' renamed.pem ca.pem 127.0.0.1

# Time.
verdict 'expired' server.pem ca.pem 127.0.0.1 server 2200-01-01T00:00:00Z
verdict 'not yet valid' server.pem ca.pem 127.0.0.1 server 2020-01-01T00:00:00Z
root old 30 "$SIGN"
cert by-old old "$LOCAL"
verdict 'the root has expired' by-old.pem old.pem 127.0.0.1
cp old.key new.key
root new 36500 "$SIGN" /CN=old
verdict 'an expired root beside its successor' by-old.pem 'old.pem new.pem' 127.0.0.1
verdict 'an expired root behind its successor' by-old.pem 'new.pem old.pem' 127.0.0.1
openssl req -x509 -new -key server.key -days 30 -subj /CN=short -addext "$(printf "$LOCAL" | head -1)" -out short.pem
verdict 'expired but trusted itself' short.pem short.pem 127.0.0.1

# Chains.
cert mid ca "$SIGN"
cert low mid "$SIGN"
cert by-mid mid "$LOCAL"
cert by-low low "$LOCAL"
verdict 'an intermediate alone is trusted' by-mid.pem mid.pem 127.0.0.1
verdict 'an intermediate alone is trusted, client' by-mid.pem mid.pem '' client
verdict 'the intermediate is missing' by-mid.pem ca.pem 127.0.0.1
verdict 'the intermediate comes along' 'by-mid.pem mid.pem' ca.pem 127.0.0.1
verdict 'two intermediates in order' 'by-low.pem low.pem mid.pem' ca.pem 127.0.0.1
verdict 'two intermediates in the wrong order' 'by-low.pem mid.pem low.pem' ca.pem 127.0.0.1
verdict 'others between them' 'by-low.pem other.pem mid.pem server.pem low.pem ca.pem' ca.pem 127.0.0.1
verdict 'the upper intermediate is trusted' 'by-low.pem low.pem' mid.pem 127.0.0.1
verdict 'the wrong certificate first' 'mid.pem by-mid.pem' ca.pem 127.0.0.1

# Restrictions on authorities.
cert no-ca ca "$LOCAL"
cert by-no-ca no-ca "$LOCAL"
verdict 'signed by a leaf' 'by-no-ca.pem no-ca.pem' ca.pem 127.0.0.1
verdict 'signed by a trusted leaf' by-no-ca.pem no-ca.pem 127.0.0.1
root no-constraints 36500 'subjectKeyIdentifier=hash\n'
cert by-no-constraints no-constraints "$LOCAL"
verdict 'a root without basic constraints' by-no-constraints.pem no-constraints.pem 127.0.0.1
root not-ca 36500 'basicConstraints=CA:FALSE\n'
cert by-not-ca not-ca "$LOCAL"
verdict 'a root that is no authority' by-not-ca.pem not-ca.pem 127.0.0.1
root no-sign 36500 "${CA}keyUsage=digitalSignature,keyEncipherment\n"
cert by-no-sign no-sign "$LOCAL"
verdict 'a root that may not sign' by-no-sign.pem no-sign.pem 127.0.0.1
root path0 36500 'basicConstraints=critical,CA:TRUE,pathlen:0\n'
cert below0 path0 "$SIGN"
cert by-path0 path0 "$LOCAL"
cert by-below0 below0 "$LOCAL"
verdict 'path length 0, signed by it' by-path0.pem path0.pem 127.0.0.1
verdict 'path length 0, one between' 'by-below0.pem below0.pem' path0.pem 127.0.0.1
key v1
openssl req -new -key v1.key -subj /CN=v1 -out v1.csr
openssl x509 -req -in v1.csr -signkey v1.key -days 36500 -out v1.pem 2>/dev/null
cert by-v1 v1 "$LOCAL"
verdict 'a root of version 1' by-v1.pem v1.pem 127.0.0.1
cert mid-v1 ca ''
cert by-mid-v1 mid-v1 "$LOCAL"
verdict 'an intermediate of version 1' 'by-mid-v1.pem mid-v1.pem' ca.pem 127.0.0.1
verdict 'a client of version 1' mid-v1.pem ca.pem '' client

# Purposes of certificates.
for usage in digitalSignature keyEncipherment,dataEncipherment keyAgreement keyCertSign nonRepudiation; do
  cert "ku-$usage" ca "${LOCAL}keyUsage=critical,$usage\n"
  verdict "key usage $usage, server" "ku-$usage.pem" ca.pem 127.0.0.1
  verdict "key usage $usage, client" "ku-$usage.pem" ca.pem '' client
done
for usage in serverAuth clientAuth serverAuth,clientAuth codeSigning anyExtendedKeyUsage 1.2.3.4; do
  cert "eku-$usage" ca "${LOCAL}extendedKeyUsage=$usage\n"
  verdict "extended key usage $usage, server" "eku-$usage.pem" ca.pem 127.0.0.1
  verdict "extended key usage $usage, client" "eku-$usage.pem" ca.pem '' client
done
verdict 'a trusted leaf for clients, server' eku-clientAuth.pem eku-clientAuth.pem 127.0.0.1
cert mid-server ca "${SIGN}extendedKeyUsage=serverAuth\n"
cert by-mid-server mid-server "$LOCAL"
verdict 'an intermediate for servers, server' 'by-mid-server.pem mid-server.pem' ca.pem 127.0.0.1
verdict 'an intermediate for servers, client' 'by-mid-server.pem mid-server.pem' ca.pem '' client
root root-client 36500 "${SIGN}extendedKeyUsage=clientAuth\n"
cert by-root-client root-client "$LOCAL"
verdict 'a root for clients, server' by-root-client.pem root-client.pem 127.0.0.1
verdict 'a root for clients, client' by-root-client.pem root-client.pem '' client

# Hosts.
cert cn ca 'basicConstraints=CA:FALSE\n' /CN=localhost
verdict 'the host in the common name alone' cn.pem ca.pem localhost
verdict 'another host than in the common name' cn.pem ca.pem example.test
verdict 'an address and no alternative names' cn.pem ca.pem 127.0.0.1
cert cn-ip ca 'basicConstraints=CA:FALSE\n' /CN=127.0.0.1
verdict 'the address in the common name alone' cn-ip.pem ca.pem 127.0.0.1
cert cn-san ca 'subjectAltName=DNS:a.test\n' /CN=localhost
verdict 'the host in the common name, another in the alternative names' cn-san.pem ca.pem localhost
cert dns-ip ca 'subjectAltName=DNS:127.0.0.1\n'
verdict 'an address as a DNS name' dns-ip.pem ca.pem 127.0.0.1
cert many ca 'subjectAltName=DNS:Host.Example.test,DNS:*.wild.test,DNS:a_b.test,DNS:dot.test.,DNS:*,DNS:part*.test,DNS:x.*.test,DNS:xn--bcher-kva.test,IP:10.0.0.1,IP:2001:db8::1\n'
for host in host.example.test HOST.EXAMPLE.TEST host.example.test. wild.test a.wild.test a.b.wild.test .wild.test \
  a_b.test dot.test dot.test. partial.test x.y.test xn--bcher-kva.test bücher.test anything 10.0.0.1 10.0.0.2 2001:db8::1 \
  2001:db8:0:0::1 '[2001:db8::1]' ::ffff:10.0.0.1 010.0.0.1 ''; do
  verdict "host $host" many.pem ca.pem "$host"
done
cert email ca 'subjectAltName=email:a@b.test\n'
verdict 'no name but an address for mail' email.pem ca.pem localhost

# Name constraints.
cert dns-only ca "${SIGN}nameConstraints=critical,permitted;DNS:good.test,excluded;DNS:bad.good.test\n"
n=0
for names in DNS:a.good.test DNS:good.test DNS:evil.test DNS:bad.good.test DNS:x.bad.good.test DNS:notgood.test \
  'DNS:*.good.test' IP:127.0.0.1 'DNS:a.good.test,DNS:evil.test' 'DNS:a.good.test,URI:spiffe://x/y' email:a@b.test; do
  n=$((n + 1)); cert "nc$n" dns-only "subjectAltName=$names\n"
  verdict "allowed for good.test: $names" "nc$n.pem dns-only.pem" ca.pem
done
cert ip-only ca "${SIGN}nameConstraints=permitted;IP:10.0.0.0/255.0.0.0,excluded;IP:10.1.0.0/255.255.0.0\n"
for names in IP:10.2.0.1 IP:10.1.0.1 IP:11.0.0.1 IP:::1 DNS:any.test; do
  n=$((n + 1)); cert "nc$n" ip-only "subjectAltName=$names\n"
  verdict "allowed for 10.0.0.0/8: $names" "nc$n.pem ip-only.pem" ca.pem
done
cert more-only ca "${SIGN}nameConstraints=permitted;URI:.good.test,permitted;email:good.test,excluded;email:x@good.test\n"
for names in URI:https://a.good.test/x URI:https://good.test/x URI:https://a.evil.test/ URI:https://1.2.3.4/ URI:urn:x email:a@good.test \
  email:x@good.test email:a@evil.test; do
  n=$((n + 1)); cert "nc$n" more-only "subjectAltName=$names\n"
  verdict "allowed for other names: $names" "nc$n.pem more-only.pem" ca.pem
done
cert dir-only ca "${SIGN}nameConstraints=critical,permitted;dirName:dn\n[dn]\nO=x\n"
cert by-dir-only dir-only "$LOCAL"
verdict 'constraints that nobody checks' 'by-dir-only.pem dir-only.pem' ca.pem

# Signatures and keys.
key rsa rsa -pkeyopt rsa_keygen_bits:2048
root rsa 36500 "$SIGN"
for digest in sha1 sha224 sha256 sha384 sha512 md5; do
  cert "rsa-$digest" rsa "$LOCAL" "/CN=rsa-$digest" "-$digest"
  verdict "RSA with $digest" "rsa-$digest.pem" rsa.pem 127.0.0.1
  [ "$digest" = md5 ] && continue
  cert "ec-$digest" ca "$LOCAL" "/CN=ec-$digest" "-$digest"
  verdict "ECDSA with $digest" "ec-$digest.pem" ca.pem 127.0.0.1
done
verdict 'signed with SHA-1 but trusted itself' rsa-sha1.pem rsa-sha1.pem 127.0.0.1
cert pss rsa "$LOCAL" /CN=pss -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:32 -sha256
verdict 'RSA-PSS' pss.pem rsa.pem 127.0.0.1
cert pss-max rsa "$LOCAL" /CN=pss-max -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max -sha256
verdict 'RSA-PSS with a long salt' pss-max.pem rsa.pem 127.0.0.1
for bits in 512 1023 1024; do
  key "rsa$bits" rsa -pkeyopt "rsa_keygen_bits:$bits"
  root "rsa$bits" 36500 "$SIGN"
  cert "by-rsa$bits" "rsa$bits" "$LOCAL"
  verdict "signed by an RSA key of $bits bits" "by-rsa$bits.pem" "rsa$bits.pem" 127.0.0.1
done
for algorithm in ed25519 ed448 'ec -pkeyopt ec_paramgen_curve:P-384' 'ec -pkeyopt ec_paramgen_curve:P-521' 'ec -pkeyopt ec_paramgen_curve:secp256k1'; do
  n=$((n + 1)); key "alg$n" $algorithm; root "alg$n" 36500 "$SIGN"; cert "by-alg$n" "alg$n" "$LOCAL"
  verdict "signed by ${algorithm##*:}" "by-alg$n.pem" "alg$n.pem" 127.0.0.1
done

# Certificates that only Go considers malformed.
cert negative ca "$LOCAL" /CN=negative -set_serial -5
verdict 'a negative serial number' negative.pem ca.pem 127.0.0.1
cert zero ca "$LOCAL" /CN=zero -set_serial 0
verdict 'serial number 0' zero.pem ca.pem 127.0.0.1
cert critical ca "${LOCAL}1.2.3.4=critical,ASN1:UTF8String:x\n"
verdict 'an unknown critical extension' critical.pem ca.pem 127.0.0.1
cert unknown ca "${LOCAL}1.2.3.4=ASN1:UTF8String:x\n"
verdict 'an unknown extension' unknown.pem ca.pem 127.0.0.1
cert skid ca "${LOCAL}subjectKeyIdentifier=critical,hash\n"
verdict 'a critical key identifier' skid.pem ca.pem 127.0.0.1
cert utf8 ca "$LOCAL" /O=Größe/CN=Müller
verdict 'letters beyond ASCII in the subject' utf8.pem ca.pem 127.0.0.1
cert empty ca "$LOCAL" /
verdict 'an empty subject' empty.pem ca.pem 127.0.0.1
cert policy ca "${LOCAL}certificatePolicies=1.2.3.4\npolicyConstraints=requireExplicitPolicy:0\n"
verdict 'an explicit policy' policy.pem ca.pem 127.0.0.1
cert mid-policy ca "${SIGN}policyConstraints=critical,requireExplicitPolicy:0\n"
cert by-mid-policy mid-policy "$LOCAL"
verdict 'a policy is required and there is none' 'by-mid-policy.pem mid-policy.pem' ca.pem 127.0.0.1

# Files of certificates and keys.
pair() { verdict "files: $1" "$2" "$3" '' pair; }
pair 'as they should be' server.pem server.key
pair 'the key of another' server.pem other.key
pair 'a key of another type' server.pem rsa.key
pair 'switched' server.key server.pem
pair 'the key before the certificate in one file' 'server.key server.pem' 'server.pem server.key'
pair 'the chain in the wrong order' 'mid.pem by-mid.pem' by-mid.key
openssl x509 -in server.pem -text -out text.pem
pair 'with text' text.pem server.key
sed 's/$/\r/' server.pem >crlf.pem; sed 's/$/\r/' server.key >crlf.key
pair 'with CRLF' crlf.pem crlf.key
sed 's/$/  /' server.pem >blanks.pem; sed 's/$/\t/' server.key >blanks.key
pair 'with blanks at the ends of lines' blanks.pem blanks.key
printf '\xef\xbb\xbf' | cat - server.pem >bom.pem; printf '\xef\xbb\xbf' | cat - server.key >bom.key
pair 'the certificate behind a byte order mark' bom.pem server.key
pair 'the key behind a byte order mark' server.pem bom.key
sed 's/^/ /' server.pem >indented.pem
pair 'indented' indented.pem server.key
printf '%s' "$(cat server.pem)" >unended.pem; printf '%s' "$(cat server.key)" >unended.key
pair 'without a last newline' unended.pem unended.key
head -3 server.pem >cut.pem
pair 'cut off' cut.pem server.key
: >empty; pair 'an empty certificate' empty server.key; pair 'an empty key' server.pem empty
openssl ec -in server.key -out sec1.key 2>/dev/null
pair 'a key in SEC 1' server.pem sec1.key
(openssl ecparam -name prime256v1; cat sec1.key) >parameters.key
pair 'a key behind its parameters' server.pem parameters.key
cert by-rsa rsa "$LOCAL"; cp rsa.key rsa-leaf.key; cert rsa-leaf ca "$LOCAL"
openssl rsa -in rsa.key -traditional -out pkcs1.key 2>/dev/null
pair 'a key in PKCS 1' rsa-leaf.pem pkcs1.key
sed 's/RSA PRIVATE/PRIVATE/' pkcs1.key >mislabelled.key
pair 'a key in PKCS 1 under the name of PKCS 8' rsa-leaf.pem mislabelled.key
openssl pkey -in server.key -aes256 -passout pass:secret -out locked.key
pair 'a key with a passphrase' server.pem locked.key
openssl ec -in server.key -aes256 -passout pass:secret -out locked-sec1.key 2>/dev/null
pair 'a key with a passphrase, in SEC 1' server.pem locked-sec1.key
pair 'a negative serial number' negative.pem negative.key
pair 'a certificate request' server.csr server.key
openssl x509 -in server.pem -trustout -out trusted.pem
pair 'a trusted certificate of OpenSSL' trusted.pem server.key
for bits in 1023 1024; do
  cp "rsa$bits.key" "leaf$bits.key"; cert "leaf$bits" ca "$LOCAL"; pair "an RSA key of $bits bits" "leaf$bits.pem" "leaf$bits.key"
done
for algorithm in ed25519 'ec -pkeyopt ec_paramgen_curve:secp256k1'; do
  n=$((n + 1)); key "pair$n" $algorithm; cert "pair$n" ca "$LOCAL"; pair "a key of ${algorithm##*:}" "pair$n.pem" "pair$n.key"
done

./judge <cases >"$here/../verdicts.json"
