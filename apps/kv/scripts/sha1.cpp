#include "apps/kv/scripts/sha1.hpp"

#include <kj/encoding.h>
#include <openssl/sha.h>

namespace kv {

std::string sha1(std::string_view bytes) {
  unsigned char digest[SHA_DIGEST_LENGTH]{};
  ::SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest);
  return kj::encodeHex(kj::arrayPtr(digest, sizeof digest)).cStr();
}

}  // namespace kv
