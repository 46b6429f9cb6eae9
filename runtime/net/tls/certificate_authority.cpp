#include "runtime/net/tls/certificate_authority.hpp"

#include "runtime/live/atomic_file.hpp"
#include "runtime/live/posix_error.hpp"
#include "runtime/net/socket.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <arpa/inet.h>
#include <ctime>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <unistd.h>

namespace understudy {

namespace {

/// X.509 extensions in the syntax of OpenSSL's x509v3_config.
using extension_list = std::vector<std::pair<int, std::string>>;

/// A new certificate and its key in PEM format.
struct signed_pair {
  std::string certificate;
  std::string key;
};

std::string take_bio_text(BIO* source) {
  std::string text(BIO_ctrl_pending(source), '\0');
  BIO_read(source, text.data(), static_cast<int>(text.size()));
  return text;
}

bool set_subject(X509* certificate, const std::string& common_name, const validity_period& period) {
  const openssl_ptr<BIGNUM> serial{BN_new(), BN_free};
  const auto name = common_name.substr(0, 64);  // The limit of RFC 5280.
  return X509_set_version(certificate, X509_VERSION_3) == 1 &&
         BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
         BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr &&
         ASN1_TIME_set(X509_getm_notBefore(certificate), period.not_before) != nullptr &&
         ASN1_TIME_set(X509_getm_notAfter(certificate), period.not_after) != nullptr &&
         X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1,
                                    0) == 1;
}

/// Creates a key and a certificate. The certificate is self-signed if `issuer` is null.
result<signed_pair> sign_new_key(const std::string& common_name, const validity_period& period,
                                 extension_list extensions, X509* issuer, EVP_PKEY* issuer_key) {
  const private_key_ptr key{EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free};
  const certificate_ptr made{X509_new(), X509_free};
  extensions.emplace_back(NID_subject_key_identifier, "hash");
  if (issuer != nullptr) {
    extensions.emplace_back(NID_authority_key_identifier, "keyid,issuer");
  } else {
    issuer = made.get();
    issuer_key = key.get();
  }
  bool ok = key && set_subject(made.get(), common_name, period) &&
            X509_set_pubkey(made.get(), key.get()) == 1 &&
            X509_set_issuer_name(made.get(), X509_get_subject_name(issuer)) == 1;
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, made.get(), nullptr, nullptr, 0);
  for (const auto& [id, value] : extensions) {
    const openssl_ptr<X509_EXTENSION> extension{
        X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str()), X509_EXTENSION_free};
    ok = ok && extension && X509_add_ext(made.get(), extension.get(), -1) == 1;
  }
  const openssl_ptr<BIO> certificate_text{BIO_new(BIO_s_mem()), BIO_vfree};
  const openssl_ptr<BIO> key_text{BIO_new(BIO_s_mem()), BIO_vfree};
  // Without a digest, OpenSSL takes the default digest of the issuer's key type.
  if (!ok || X509_sign(made.get(), issuer_key, nullptr) <= 0 ||
      PEM_write_bio_X509(certificate_text.get(), made.get()) != 1 ||
      PEM_write_bio_PrivateKey(key_text.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) !=
          1)
    return failure{errc::invalid_input,
                   "cannot create a certificate for " + common_name + ": " + take_openssl_error()};
  return signed_pair{take_bio_text(certificate_text.get()), take_bio_text(key_text.get())};
}

/// Replaces the file `path` atomically and durably.
status replace_pem_file(const std::string& path, const std::string& text, mode_t mode) {
  std::error_code ignored;  // write_atomically() reports the error.
  std::filesystem::create_directories(std::filesystem::absolute(path, ignored).parent_path(),
                                      ignored);
  return write_atomically(path, text, mode);
}

/// Writes STEM.key and STEM.crt.
status write_signed_pair(const std::string& stem, const result<signed_pair>& pair) {
  if (!pair) return pair.error();
  if (auto written = replace_pem_file(stem + ".key", (*pair).key, 0600); !written) return written;
  return replace_pem_file(stem + ".crt", (*pair).certificate, 0644);
}

extension_list extensions_for(const certificate_request& request) {
  std::string names;
  for (const auto& name : request.names) {
    in6_addr parsed{};
    const bool is_ip = ::inet_pton(AF_INET, name.c_str(), &parsed) == 1 ||
                       ::inet_pton(AF_INET6, name.c_str(), &parsed) == 1;
    names += std::string{names.empty() ? "" : ","} + (is_ip ? "IP:" : "DNS:") + name;
  }
  return {{NID_basic_constraints, "critical,CA:FALSE"},
          {NID_key_usage, "critical,digitalSignature"},
          {NID_ext_key_usage,
           request.kind == certificate_kind::node ? "serverAuth,clientAuth" : "clientAuth"},
          {NID_subject_alt_name, names}};
}

}  // namespace

validity_period valid_for_days(int days) {
  const std::int64_t now = std::time(nullptr);
  return {now - 3600, now + std::int64_t{days} * 86'400};
}

status create_authority(const std::string& directory, const validity_period& validity) {
  for (const auto* name : {"/ca.key", "/ca.crt"})
    if (::access((directory + name).c_str(), F_OK) == 0)
      return failure{errc::invalid_input,
                     directory + name + " exists; use that authority, or name another directory"};
  // The time in the name tells the old and the new authority apart during a rotation.
  return write_signed_pair(
      directory + "/ca",
      sign_new_key("Understudy authority " + utc_text(std::time(nullptr)), validity,
                   {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                    {NID_key_usage, "critical,keyCertSign,cRLSign"}},
                   nullptr, nullptr));
}

status issue_certificate(const std::string& authority_directory, const certificate_request& request,
                         const std::string& directory) {
  for (const auto& name : request.names)
    if (name.empty() || name.find_first_of(", \t\n") != std::string::npos)
      return failure{errc::invalid_input, "\"" + name + "\" is not a DNS name or an IP address"};
  const auto bundle = read_pem_file(authority_directory + "/ca.crt");
  const auto key_file = read_pem_file(authority_directory + "/ca.key");
  if (!bundle || !key_file)
    return failure{errc::not_found, (bundle ? key_file : bundle).error().text +
                                        "; create an authority with the command certs init"};
  const auto authorities = parse_certificates(*bundle);
  if (!authorities) return authorities.error();
  const auto key = parse_private_key(*key_file);
  if (!key) return key.error();
  const auto issuer = std::ranges::find_if(*authorities, [&](const certificate_ptr& each) {
    return X509_check_private_key(each.get(), (*key).get()) == 1;
  });
  ERR_clear_error();
  if (issuer == (*authorities).end())
    return failure{errc::invalid_input, (*key_file).path + " is not the key of " + (*bundle).path +
                                            "; restore the authority's files"};
  const auto pair = sign_new_key(request.names.at(0), request.validity, extensions_for(request),
                                 issuer->get(), (*key).get());
  if (auto written = write_signed_pair(directory + "/tls", pair); !written) return written;
  return replace_pem_file(directory + "/ca.crt", (*bundle).text, 0644);
}

}  // namespace understudy
