#include "runtime/storage/state/records_digest.hpp"

#include "runtime/core/ensure.hpp"

#include <openssl/evp.h>

#include <memory>

namespace understudy {

void records_digest::add(std::string_view key, const record_bytes& bytes) {
  static const EVP_MD* const sha256 = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context{EVP_MD_CTX_new(),
                                                                        &EVP_MD_CTX_free};
  const std::uint64_t header[] = {key.size(), bytes.has_value()};
  const bool is_hashed =
      context && EVP_DigestInit_ex(context.get(), sha256, nullptr) == 1 &&
      EVP_DigestUpdate(context.get(), hash_.data(), sizeof hash_) == 1 &&
      EVP_DigestUpdate(context.get(), header, sizeof header) == 1 &&
      EVP_DigestUpdate(context.get(), key.data(), key.size()) == 1 &&
      EVP_DigestUpdate(context.get(), bytes->data(), bytes->size()) == 1 &&
      EVP_DigestFinal_ex(context.get(), reinterpret_cast<unsigned char*>(hash_.data()), nullptr) ==
          1;
  ensure(is_hashed);
}

}  // namespace understudy
