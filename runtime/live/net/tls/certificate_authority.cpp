// The chain of trust has up to three levels:
// 1. The *root*, from create_authority(). It signs the certificates of nodes and users directly in
//    issue_certificate().
// 2. The *cluster's authority*, an intermediate one from create_cluster_authority().
// 3. The certificate of a node that joins with a token. The node creates its key and a signing
//    request, sign_request() signs it at the controller, and install_certificate() stores the
//    result.
//
// The first half of the file wraps OpenSSL, and sign_key() creates every certificate. A *bundle* is
// a PEM text with several certificates.

#include "runtime/live/net/tls/certificate_authority.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/transport/posix_error.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/posix/atomic_file.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <arpa/inet.h>
#include <array>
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

/// Removes and returns the content of a memory BIO.
std::string take_bio_text(BIO* source) {
  std::string text(BIO_ctrl_pending(source), '\0');
  BIO_read(source, text.data(), static_cast<int>(text.size()));
  return text;
}

/// Sets the version, a random serial number, the validity and the subject. Returns false on error.
bool set_subject(X509* certificate, const std::string& common_name, const validity_period& period) {
  constexpr std::size_t common_name_length_max = 64;  // The limit of RFC 5280.
  constexpr int serial_bits = 127;                    // A positive number in 16 bytes.
  if (!add_issue_time(certificate)) return false;
  if (X509_set_version(certificate, X509_VERSION_3) != 1) return false;

  // The authority keeps no list of its certificates, so only chance makes a serial number unique.
  const openssl_ptr<BIGNUM> serial{BN_new(), BN_free};
  if (BN_rand(serial.get(), serial_bits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) != 1) return false;
  if (BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) == nullptr) return false;

  if (ASN1_TIME_set(X509_getm_notBefore(certificate), period.not_before) == nullptr) return false;
  if (ASN1_TIME_set(X509_getm_notAfter(certificate), period.not_after) == nullptr) return false;

  const auto name = common_name.substr(0, common_name_length_max);
  return X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1,
                                    0) == 1;
}

private_key_ptr generate_key() {
  return {EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free};
}

/// Returns the text that `write` puts into a BIO. `subject` names the object for the error.
template <class Write>
result<std::string> pem_text_of(const std::string& subject, Write write) {
  const openssl_ptr<BIO> text{BIO_new(BIO_s_mem()), BIO_vfree};
  if (write(text.get())) return take_bio_text(text.get());
  return failure{errc::invalid_input, "cannot create " + subject + ": " + take_openssl_error()};
}

result<std::string> private_key_text(EVP_PKEY* key) {
  return pem_text_of("a key", [key](BIO* to) {
    return key != nullptr &&
           PEM_write_bio_PrivateKey(to, key, nullptr, nullptr, 0, nullptr, nullptr) == 1;
  });
}

/// Creates a certificate for `key`. The certificate is self-signed if `issuer` is null.
result<std::string> sign_key(EVP_PKEY* key, const std::string& common_name,
                             const validity_period& period, extension_list extensions, X509* issuer,
                             EVP_PKEY* issuer_key) {
  const certificate_ptr made{X509_new(), X509_free};

  // The key identifiers let a verifier find the issuer among several authorities.
  extensions.emplace_back(NID_subject_key_identifier, "hash");
  if (issuer != nullptr) {
    extensions.emplace_back(NID_authority_key_identifier, "keyid,issuer");
  } else {
    issuer = made.get();
    issuer_key = key;
  }

  // Fill in the certificate. After a failed step, pem_text_of() reports OpenSSL's error.
  bool ok = set_subject(made.get(), common_name, period) && X509_set_pubkey(made.get(), key) == 1 &&
            X509_set_issuer_name(made.get(), X509_get_subject_name(issuer)) == 1;
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, made.get(), nullptr, nullptr, 0);
  for (const auto& [id, value] : extensions) {
    const openssl_ptr<X509_EXTENSION> extension{
        X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str()), X509_EXTENSION_free};
    ok = ok && extension && X509_add_ext(made.get(), extension.get(), -1) == 1;
  }

  return pem_text_of("a certificate for " + common_name, [&](BIO* to) {
    // Without a digest, OpenSSL takes the default digest of the issuer's key type.
    return ok && X509_sign(made.get(), issuer_key, nullptr) > 0 &&
           PEM_write_bio_X509(to, made.get()) == 1;
  });
}

/// Like sign_key(), but creates the key.
result<signed_pair> sign_new_key(const std::string& common_name, const validity_period& period,
                                 extension_list extensions, X509* issuer, EVP_PKEY* issuer_key) {
  const auto key = generate_key();
  const auto key_text = private_key_text(key.get());
  if (!key_text) return key_text.error();
  const auto certificate =
      sign_key(key.get(), common_name, period, std::move(extensions), issuer, issuer_key);
  if (!certificate) return certificate.error();
  return signed_pair{*certificate, *key_text};
}

/// An authority that is ready to sign.
struct opened_authority {
  certificate_ptr certificate;  ///< The certificate that belongs to `key`.
  private_key_ptr key;
  std::string bundle;  ///< All certificates as PEM text, starting with `certificate`.
};

result<opened_authority> open_authority(const pem_file& bundle, const pem_file& key_file) {
  auto authorities = parse_certificates(bundle);
  if (!authorities) return authorities.error();
  auto key = parse_private_key(key_file);
  if (!key) return key.error();

  // During a rotation, the bundle has several authorities. Move the one with this key to the front.
  const auto issuer = std::ranges::find_if(*authorities, [&](const certificate_ptr& each) {
    return X509_check_private_key(each.get(), key->get()) == 1;
  });
  ERR_clear_error();
  if (issuer == authorities->end())
    return failure{errc::invalid_input, key_file.path + " is not the key of " + bundle.path +
                                            "; restore the authority's files"};
  std::rotate(authorities->begin(), issuer, issuer + 1);

  // Encode the certificates again, because the text of `bundle` may also contain the key.
  const auto text = pem_text_of("ca.crt", [&](BIO* to) {
    return std::ranges::all_of(*authorities, [to](const certificate_ptr& each) {
      return PEM_write_bio_X509(to, each.get()) == 1;
    });
  });
  if (!text) return text.error();
  return opened_authority{std::move(authorities->front()), std::move(*key), *text};
}

result<opened_authority> open_authority_text(const std::string& authority) {
  return open_authority({"the authority's ca.crt", authority},
                        {"the authority's ca.key", authority});
}

result<opened_authority> open_authority_directory(const std::string& directory) {
  const auto bundle = read_pem_file(directory + "/ca.crt");
  const auto key_file = read_pem_file(directory + "/ca.key");
  if (bundle && key_file) return open_authority(*bundle, *key_file);
  return failure{errc::not_found, (bundle ? key_file : bundle).error().text +
                                      "; create an authority with the command certs init"};
}

/// Returns the public key of `signing_request`, if the holder of the private key has signed.
result<private_key_ptr> requested_key(const std::string& signing_request) {
  const openssl_ptr<BIO> text{
      BIO_new_mem_buf(signing_request.data(), static_cast<int>(signing_request.size())), BIO_vfree};

  // Without this callback, OpenSSL would ask on the terminal for the passphrase of encrypted input.
  const auto no_passphrase = [](char*, int, int, void*) { return -1; };
  const openssl_ptr<X509_REQ> request{
      PEM_read_bio_X509_REQ(text.get(), nullptr, no_passphrase, nullptr), X509_REQ_free};

  private_key_ptr key{request ? X509_REQ_get_pubkey(request.get()) : nullptr, EVP_PKEY_free};
  const bool is_valid = key && X509_REQ_verify(request.get(), key.get()) == 1;
  ERR_clear_error();
  if (is_valid) return key;
  return failure{errc::invalid_input, "the signing request is invalid; create a new key"};
}

/// Rejects names that would break OpenSSL's comma-separated syntax for extensions.
status check_certificate_names(const std::vector<std::string>& names) {
  for (const auto& name : names)
    if (name.empty() || std::ranges::any_of(name, [](char c) { return c <= ' ' || c == ','; }))
      return failure{errc::invalid_input, "\"" + name + "\" is not a DNS name or an IP address"};
  return done{};
}

/// Returns the size of the first `count` certificates in the PEM text `certificates`.
std::size_t size_of_certificates(const std::string& certificates, int count) {
  std::size_t size = 0;
  // Each certificate ends where the next one begins.
  for (int i = 0; i < count; ++i)
    size = std::min(certificates.find("-----BEGIN", size + 1), certificates.size());
  return size;
}

/// Returns the name constraint for a DNS name, an IP address or a network, in OpenSSL's syntax.
result<std::string> name_constraint_for(const std::string& permitted) {
  const auto slash = permitted.find('/');
  const bool has_prefix_length = slash != permitted.npos;
  const auto host = permitted.substr(0, slash);
  const int family = host.find(':') == host.npos ? AF_INET : AF_INET6;
  std::array<unsigned char, 16> parsed{};
  const bool is_address = ::inet_pton(family, host.c_str(), parsed.data()) == 1;
  if (!is_address && !has_prefix_length && check_certificate_names({host}))
    return "permitted;DNS:" + host;

  // An address without a prefix length is a network of one host.
  const int width = family == AF_INET ? 32 : 128;
  int bits = width;
  if (has_prefix_length) bits = parse_number<int>(permitted.substr(slash + 1)).value_or(-1);
  if (!is_address || bits < 0 || bits > width)
    return failure{errc::invalid_input,
                   "\"" + permitted + "\" is not a DNS name or a network such as 10.0.0.0/8"};

  // OpenSSL takes a netmask in place of the prefix length, such as 10.0.0.0/255.0.0.0.
  std::array<unsigned char, 16> mask{};
  for (auto& byte : mask) {
    byte = static_cast<unsigned char>(0xff00 >> std::clamp(bits, 0, 8));
    bits -= 8;
  }
  std::array<char, INET6_ADDRSTRLEN> text{};
  ::inet_ntop(family, mask.data(), text.data(), text.size());
  return "permitted;IP:" + host + "/" + text.data();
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

/// Checks the PEM text `certificate` against its issuer and that issuer's issuer in `authorities`.
status check_name_constraints(const std::string& certificate, const std::string& authorities) {
  const auto chain = parse_certificates({"the new certificate", certificate + authorities});
  if (!chain) return chain.error();
  auto* leaf = (*chain).front().get();

  // Walk up the chain. The rest of the bundle holds unrelated authorities.
  for (std::size_t i = 1; i < (*chain).size(); ++i) {
    if (X509_check_issued((*chain)[i].get(), (*chain)[i - 1].get()) != X509_V_OK) break;
    const openssl_ptr<NAME_CONSTRAINTS> constraints{
        static_cast<NAME_CONSTRAINTS*>(
            X509_get_ext_d2i((*chain)[i].get(), NID_name_constraints, nullptr, nullptr)),
        NAME_CONSTRAINTS_free};
    if (constraints && NAME_CONSTRAINTS_check(leaf, constraints.get()) != X509_V_OK)
      return failure{errc::invalid_input,
                     fmt::format("the authority's name constraints do not permit all of {}; use "
                                 "other addresses, or an authority with another --permit",
                                 fmt::join(alternative_names(leaf), ", "))};
  }
  return done{};
}

/// Returns the extensions of a node's or a user's certificate.
extension_list extensions_for(const certificate_request& request) {
  std::string names;
  for (const auto& name : request.names)
    names += std::string{names.empty() ? "" : ","} + (is_ip_address(name) ? "IP:" : "DNS:") + name;
  return {{NID_basic_constraints, "critical,CA:FALSE"},
          {NID_key_usage, "critical,digitalSignature"},
          {NID_ext_key_usage,
           request.kind == certificate_kind::node ? "serverAuth,clientAuth" : "clientAuth"},
          {NID_subject_alt_name, names}};
}

}  // namespace

validity_period valid_for_days(int days) {
  constexpr std::int64_t seconds_per_hour = 3600;
  constexpr std::int64_t seconds_per_day = 24 * seconds_per_hour;
  const std::int64_t now = std::time(nullptr);
  return {now - seconds_per_hour, now + days * seconds_per_day};
}

status create_authority(const std::string& directory, const validity_period& validity,
                        std::vector<std::string> permitted) {
  // Replacing an authority would invalidate every certificate that it has issued.
  for (const auto* name : {"/ca.key", "/ca.crt"})
    if (::access((directory + name).c_str(), F_OK) == 0)
      return failure{errc::invalid_input,
                     directory + name + " exists; use that authority, or name another directory"};

  // The path length 1 allows one intermediate authority, the cluster's own.
  extension_list extensions{{NID_basic_constraints, "critical,CA:TRUE,pathlen:1"},
                            {NID_key_usage, "critical,keyCertSign,cRLSign"}};
  if (!permitted.empty()) {
    // The cluster's authority and the nodes' certificates need these names in any case.
    permitted.insert(permitted.end(), {pinned_key_marker, "localhost", "127.0.0.0/8", "::1"});
    auto& constraints = extensions.emplace_back(NID_name_constraints, "critical").second;
    for (const auto& each : permitted) {
      const auto constraint = name_constraint_for(each);
      if (!constraint) return constraint.error();
      constraints += "," + *constraint;
    }
  }

  // The time in the name tells the old and the new authority apart during a rotation.
  return write_signed_pair(directory + "/ca",
                           sign_new_key("Understudy authority " + utc_text(std::time(nullptr)),
                                        validity, std::move(extensions), nullptr, nullptr));
}

status issue_certificate(const std::string& authority_directory, const certificate_request& request,
                         const std::string& directory) {
  if (auto valid = check_certificate_names(request.names); !valid) return valid;
  auto issuer = open_authority_directory(authority_directory);
  if (!issuer) return issuer.error();
  const auto pair = sign_new_key(request.names.at(0), request.validity, extensions_for(request),
                                 issuer->certificate.get(), issuer->key.get());
  if (!pair) return pair.error();

  // The peers would reject a certificate that violates the constraints, so do not write it.
  if (auto permitted = check_name_constraints((*pair).certificate, issuer->bundle); !permitted)
    return permitted;
  if (auto written = write_signed_pair(directory + "/tls", pair); !written) return written;
  return replace_pem_file(directory + "/ca.crt", issuer->bundle, 0644);
}

result<std::string> create_cluster_authority(const std::string& directory,
                                             const validity_period& validity) {
  auto root = open_authority_directory(directory);
  if (!root) return root.error();
  if (X509_get_pathlen(root->certificate.get()) == 0)
    return failure{errc::invalid_input,
                   directory +
                       "/ca.crt permits no intermediate authority; use an authority from "
                       "`certs init`, or give each node a certificate with --tls"};

  // The path length 0 keeps the cluster from creating further authorities.
  auto pair = sign_new_key("Understudy cluster authority " + utc_text(std::time(nullptr)), validity,
                           {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                            {NID_key_usage, "critical,keyCertSign"},
                            {NID_subject_alt_name, std::string{"DNS:"} + pinned_key_marker}},
                           root->certificate.get(), root->key.get());
  if (!pair) return pair.error();
  return pair->key + pair->certificate + root->bundle;
}

result<std::string> root_hash(const std::string& authority) {
  auto opened = open_authority_text(authority);
  if (!opened) return opened.error();
  const auto chain = parse_certificates({"the authority", opened->bundle});
  if (!chain) return chain.error();

  // The first certificate must have the marker, and the second one, the root, must have signed it.
  const auto& certificates = *chain;
  const bool is_intermediate =
      certificates.size() > 1 && has_pinned_key(alternative_names(certificates[0].get())) &&
      X509_verify(certificates[0].get(), X509_get0_pubkey(certificates[1].get())) == 1;
  ERR_clear_error();
  if (is_intermediate) return certificate_hash(certificates[1].get());
  return failure{errc::invalid_input,
                 "the cluster accepts only the intermediate authority that `nodes token "
                 "--authority DIR` creates"};
}

result<std::string> generate_private_key() {
  return private_key_text(generate_key().get());
}

result<std::string> make_signing_request(const pem_file& key) {
  auto parsed = parse_private_key(key);
  if (!parsed) return parsed.error();
  const openssl_ptr<X509_REQ> request{X509_REQ_new(), X509_REQ_free};
  return pem_text_of("a signing request", [&](BIO* to) {
    return X509_REQ_set_pubkey(request.get(), parsed->get()) == 1 &&
           X509_REQ_sign(request.get(), parsed->get(), nullptr) > 0 &&
           PEM_write_bio_X509_REQ(to, request.get()) == 1;
  });
}

result<std::string> requested_key_hash(const std::string& signing_request) {
  auto key = requested_key(signing_request);
  if (!key) return key.error();
  return public_key_hash(key->get());
}

result<std::string> sign_request(const std::string& authority, const std::string& signing_request,
                                 const certificate_request& request) {
  if (const auto valid = check_certificate_names(request.names); !valid) return valid.error();
  auto issuer = open_authority_text(authority);
  if (!issuer) return issuer.error();
  auto key = requested_key(signing_request);
  if (!key) return key.error();

  const auto certificate =
      sign_key(key->get(), request.names.at(0), request.validity, extensions_for(request),
               issuer->certificate.get(), issuer->key.get());
  if (!certificate) return certificate.error();
  if (auto permitted = check_name_constraints(*certificate, issuer->bundle); !permitted)
    return permitted.error();
  return *certificate + issuer->bundle;
}

status install_certificate(const std::string& directory, const std::string& certificates,
                           const std::string& key) {
  if (auto written = replace_pem_file(directory + "/tls.key", key, 0600); !written) return written;
  return install_renewed_certificate(directory, certificates);
}

status install_renewed_certificate(const std::string& directory, const std::string& certificates) {
  // The text holds the node's certificate, the cluster's authority, and then the roots. The node
  // trusts only the roots. Its chain includes its root, which a node with a token looks for.
  const auto roots = certificates.substr(size_of_certificates(certificates, 2));
  const auto chain = certificates.substr(0, size_of_certificates(certificates, 3));
  if (auto written = replace_pem_file(directory + "/ca.crt", roots, 0644); !written) return written;
  return replace_pem_file(directory + "/tls.crt", chain, 0644);
}

}  // namespace understudy
