#include "runtime/storage/state/records_digest.hpp"

#include "runtime/core/ensure.hpp"

#include <openssl/evp.h>

#include <memory>

namespace understudy {

void records_digest::add(std::string_view key, const record_bytes& bytes) {
  static const EVP_MD* const sha256 = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context{EVP_MD_CTX_new(),
                                                                        &EVP_MD_CTX_free};
  const bool is_started = context && EVP_DigestInit_ex(context.get(), sha256, nullptr) == 1;
  ensure(is_started);
  const auto absorb = [&](const void* data, std::size_t size) {
    const bool is_absorbed = EVP_DigestUpdate(context.get(), data, size) == 1;
    ensure(is_absorbed);
  };

  // Each digest includes the previous one, so the order of the records counts.
  absorb(hash_.data(), sizeof hash_);

  // The header tells where the key ends, and a missing record from an empty one.
  const std::uint64_t header[] = {key.size(), bytes.has_value()};
  absorb(header, sizeof header);
  absorb(key.data(), key.size());
  absorb(bytes->data(), bytes->size());

  auto* digest = reinterpret_cast<unsigned char*>(hash_.data());
  const bool is_finished = EVP_DigestFinal_ex(context.get(), digest, nullptr) == 1;
  ensure(is_finished);
}

}  // namespace understudy
