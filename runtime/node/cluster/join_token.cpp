#include "runtime/node/cluster/join_token.hpp"

#include "runtime/config_file/node_validator.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <algorithm>
#include <span>

namespace understudy {

namespace {

/// A token carries the ends of the revoked keys, so that a new node does not trust a seed that has
/// such a key. A short suffix suffices, because a collision only makes the node skip a seed.
constexpr std::size_t revoked_suffix_digits = 8;
constexpr std::size_t revoked_suffixes_max = 32;

}  // namespace

std::vector<std::string> revoked_suffixes_of(const cluster_view& view) {
  const auto& keys = view.revoked_keys;
  std::vector<std::string> suffixes;
  for (const auto& key : std::span{keys}.last(std::min(keys.size(), revoked_suffixes_max)))
    if (key.size() >= revoked_suffix_digits)
      suffixes.push_back(key.substr(key.size() - revoked_suffix_digits));
  return suffixes;
}

std::string format_join_token(const token_parts& token) {
  auto text = token.cluster + "." + token.authority_hash + "." + token.secret;
  for (const auto& each : token.revoked_suffixes) text += "." + each;
  return text;
}

result<token_parts> parse_join_token(std::string_view text) {
  // Split at the dots. White space may come from a file, or from a wrapped line.
  std::vector<std::string> parts(1);
  for (const char c : text) {
    if (c == '.')
      parts.emplace_back();
    else if (c != ' ' && c != '\n' && c != '\r' && c != '\t')
      parts.back() += c;
  }
  const auto is_256_bits = [](const std::string& part) {
    return part.size() == 64 && part.find_first_not_of("0123456789abcdef") == std::string::npos;
  };
  const auto is_suffix = [](const std::string& part) {
    return part.size() == revoked_suffix_digits;
  };

  // The cluster, the hash of the authority and the secret come first. Any suffixes follow.
  const bool has_required_parts = parts.size() >= 3 && is_valid_node_name(parts[0]) &&
                                  is_256_bits(parts[1]) && is_256_bits(parts[2]);
  if (has_required_parts && std::all_of(parts.begin() + 3, parts.end(), is_suffix))
    return token_parts{parts[0], parts[1], parts[2], {parts.begin() + 3, parts.end()}};
  return failure{errc::invalid_config,
                 "the join token is malformed; pass the whole last line that `nodes token` prints"};
}

std::string revoked_key_text(const std::string& name) {
  return "the key of node " + name +
         " was revoked when the node was removed or replaced; issue a new "
         "certificate with `certs node`, or join with a token from `nodes token`";
}

result<join_token> find_join_token(const cluster_view& view, std::string_view secret,
                                   const std::string& name, const std::string& key_hash,
                                   std::int64_t time_ms) {
  // The comparison of hashes needs no constant time, because a hash does not reveal the secret.
  const auto found = std::ranges::find(view.tokens, hash_secret(secret), &join_token::secret_hash);
  if (found == view.tokens.end())
    return failure{errc::invalid_config,
                   "the cluster does not know this join token; create a token with `nodes token`"};
  if (found->is_revoked)
    return failure{errc::invalid_config,
                   "the join token was revoked; create a new token with `nodes token`"};
  // A node that has crashed during its join repeats the join with the same key.
  if (found->admitted_keys.size() >= found->uses &&
      std::ranges::count(found->admitted_keys, key_hash) == 0)
    return failure{errc::invalid_config,
                   "the join token is used up; create a new token with `nodes token`, and pass "
                   "--uses for several nodes"};
  if (time_ms >= found->expires_at_ms)
    return failure{errc::invalid_config,
                   "the join token has expired; create a new token with `nodes token`"};
  if (!found->replaces.empty() && found->replaces != name)
    return failure{errc::invalid_config, "the join token is valid only for replacing node " +
                                             found->replaces +
                                             "; create another token with `nodes token`"};
  return *found;
}

}  // namespace understudy
