#pragma once
/// Extracts the keys from a RESP-encoded reply to KEYS or RANDOMKEY.

#include <set>
#include <string>

namespace kv::test {

inline std::multiset<std::string> keys_in(const std::string& reply) {
  std::multiset<std::string> found;
  for (auto at = reply.find('$'); at != std::string::npos; at = reply.find('$', at + 1))
    found.insert(reply.substr(reply.find("\r\n", at) + 2, std::stoul(reply.substr(at + 1))));
  return found;
}

}  // namespace kv::test
