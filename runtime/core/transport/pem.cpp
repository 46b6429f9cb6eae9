#include "runtime/core/transport/pem.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/core/transport/posix_error.hpp"
#include "runtime/core/transport/socket.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <charconv>
#include <chrono>
#include <ctime>
#include <fcntl.h>
#include <unistd.h>

namespace understudy {

namespace {

constexpr std::size_t pem_bytes_max = 1u << 20;
/// Precedes the time in the description of a certificate's subject. See add_issue_time().
const auto& issue_time_prefix = *new std::string{"issued at Unix ms "};

/// Returns a BIO that reads the text of `file`, which must outlive it.
openssl_ptr<BIO> open_pem_text(const pem_file& file) {
  ERR_clear_error();
  return {BIO_new_mem_buf(file.text.data(), static_cast<int>(file.text.size())), BIO_vfree};
}

/// Keeps OpenSSL from prompting on the terminal.
int no_passphrase(char*, int, int, void*) {
  return -1;
}

/// Returns `time` in seconds since the Unix epoch, or 0 if it is invalid.
std::int64_t seconds_of(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

/// Returns a DNS name in lower case. The name comes from a peer and appears in logs, so anything
/// but visible ASCII becomes '?'.
std::string dns_name_text(const ASN1_IA5STRING& name) {
  std::string text(name.data, name.data + name.length);
  for (auto& c : text)
    if (c <= ' ' || c > '~') c = '?';
  return to_lower(text);
}

}  // namespace

result<pem_file> read_pem_file(const std::string& path) {
  // Without O_NONBLOCK, a named pipe in place of the file would block this thread for ever.
  const owned_socket file{::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
  if (!file) return posix_failure("read", path, errno);
  pem_file read{path, {}};
  std::array<char, 4096> block;
  while (read.text.size() <= pem_bytes_max) {
    const auto size = ::read(file.get(), block.data(), block.size());
    if (size < 0) return posix_failure("read", path, errno);
    if (size == 0) return read;
    read.text.append(block.data(), static_cast<std::size_t>(size));
  }
  return failure{errc::invalid_input, "cannot read " + path + ": the file is larger than 1 MiB"};
}

result<std::vector<certificate_ptr>> parse_certificates(const pem_file& file) {
  const auto source = open_pem_text(file);
  std::vector<certificate_ptr> found;
  while (auto* next = PEM_read_bio_X509(source.get(), nullptr, no_passphrase, nullptr))
    found.emplace_back(next, X509_free);

  // The loop always ends with an error. Only a missing start line means the end of the file.
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  ERR_clear_error();
  if (at_end && !found.empty()) return found;
  return failure{errc::invalid_input, file.path +
                                          (at_end ? " contains no certificate" : " is damaged") +
                                          "; the file must hold certificates in PEM format"};
}

result<private_key_ptr> parse_private_key(const pem_file& file) {
  private_key_ptr key{
      PEM_read_bio_PrivateKey(open_pem_text(file).get(), nullptr, no_passphrase, nullptr),
      EVP_PKEY_free};
  ERR_clear_error();
  if (key) return key;
  return failure{errc::invalid_input,
                 file.path +
                     " contains no usable key; the file must hold a private key in PEM "
                     "format without a passphrase"};
}

std::vector<std::string> alternative_names(const X509* certificate) {
  const openssl_ptr<GENERAL_NAMES> entries{
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free};
  std::vector<std::string> names;
  for (int i = 0; i < sk_GENERAL_NAME_num(entries.get()); ++i) {
    const auto* entry = sk_GENERAL_NAME_value(entries.get(), i);
    if (entry->type == GEN_DNS) {
      names.push_back(dns_name_text(*entry->d.dNSName));
    } else if (entry->type == GEN_IPADD) {
      // Only its length tells the version of an IP address.
      const auto* address = entry->d.ip;
      const bool is_ipv4 = address->length == sizeof(in_addr);
      const bool is_ipv6 = address->length == sizeof(in6_addr);
      if (!is_ipv4 && !is_ipv6) continue;
      std::array<char, INET6_ADDRSTRLEN> text{};
      ::inet_ntop(is_ipv4 ? AF_INET : AF_INET6, address->data, text.data(), text.size());
      names.emplace_back(text.data());
    }
  }
  return names;
}

bool has_pinned_key(const std::vector<std::string>& names) {
  return std::ranges::count(names, pinned_key_marker) > 0;
}

std::string certificate_hash(const X509* certificate) {
  std::array<unsigned char, 32> digest{};
  X509_digest(certificate, EVP_sha256(), digest.data(), nullptr);
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

std::string public_key_hash(const EVP_PKEY* key) {
  // Hash the DER encoding of the public key, which OpenSSL allocates.
  unsigned char* encoded = nullptr;
  const auto size = std::max(i2d_PUBKEY(key, &encoded), 0);
  std::array<unsigned char, 32> digest{};
  EVP_Digest(encoded, static_cast<std::size_t>(size), digest.data(), nullptr, EVP_sha256(),
             nullptr);
  OPENSSL_free(encoded);
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

validity_period validity_of(const X509* certificate) {
  return {seconds_of(X509_get0_notBefore(certificate)),
          seconds_of(X509_get0_notAfter(certificate))};
}

bool add_issue_time(X509* certificate) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const auto text = std::to_string(now / std::chrono::milliseconds{1});
  return X509_NAME_add_entry_by_NID(
             X509_get_subject_name(certificate), NID_description, MBSTRING_UTF8,
             reinterpret_cast<const unsigned char*>((issue_time_prefix + text).c_str()), -1, -1,
             0) == 1;
}

std::int64_t issue_time_ms(const X509* certificate) {
  std::array<char, 64> text{};
  X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_description, text.data(),
                            text.size());

  // A certificate from another tool has no such description.
  auto time_ms = validity_of(certificate).not_before * 1000;
  if (std::string_view{text.data()}.starts_with(issue_time_prefix))
    std::from_chars(text.data() + issue_time_prefix.size(), text.data() + text.size(), time_ms);
  return std::max<std::int64_t>(time_ms, 1);
}

std::string utc_text(std::int64_t seconds) {
  return fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(std::time_t{seconds}));
}

std::string describe_verify_error(X509_STORE_CTX* context) {
  const auto* certificate = X509_STORE_CTX_get_current_cert(context);
  const auto code = X509_STORE_CTX_get_error(context);
  // The depth 0 is the peer's own certificate, and any other depth is an authority above it.
  const auto* subject = X509_STORE_CTX_get_error_depth(context) == 0 ? "" : "has an issuer that ";
  const auto now = utc_text(std::time(nullptr));
  switch (code) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return fmt::format(
          "{}expired at {}, and this machine's clock shows {}; renew the certificate, or correct "
          "the clock",
          subject, utc_text(validity_of(certificate).not_after), now);
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return fmt::format(
          "{}is not valid before {}, and this machine's clock shows {}; correct the clock of this "
          "machine or of the machine that issued the certificate",
          subject, utc_text(validity_of(certificate).not_before), now);
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return fmt::format(
          "is valid only for [{}]; check the address, or issue a certificate for the expected name",
          fmt::join(alternative_names(certificate), ", "));
    case X509_V_ERR_INVALID_PURPOSE:
      return "is not valid for this use; a node needs a node certificate with the extended key "
             "usages serverAuth and clientAuth";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return "comes from an unknown authority; add the authority to ca.crt, or issue the "
             "certificate with an authority in ca.crt";
    default:
      return fmt::format("is invalid ({}); issue a new certificate",
                         X509_verify_cert_error_string(code));
  }
}

std::string take_openssl_error() {
  const auto* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown error";
}

}  // namespace understudy
