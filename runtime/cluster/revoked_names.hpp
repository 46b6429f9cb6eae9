#pragma once
/// Revokes node certificates by name and time of issue, as the user table does for users.
///
/// Suppose that the certificate of c is renewed while c is down, and that c is then stolen. The
/// cluster has never seen the new key, so a list of keys cannot refuse it. Besides hashes,
/// cluster_view::revoked_keys therefore holds entries "NAME@TIME", with a certificate's name and
/// milliseconds since the Unix epoch.

#include "runtime/cluster/cluster_view.hpp"

#include <algorithm>
#include <cstdlib>

namespace understudy {

/// Returns the time until which the certificates for `name` are revoked, or 0.
inline std::int64_t revoked_until_ms(const cluster_view& view, const std::string& name) {
  const auto prefix = name + "@";
  for (const auto& each : view.revoked_keys)
    if (each.starts_with(prefix)) return std::strtoll(each.c_str() + prefix.size(), nullptr, 10);
  return 0;
}

/// Revokes the certificates for `name` that were issued until `time_ms`.
inline void revoke_name(cluster_view& view, const std::string& name, std::int64_t time_ms) {
  if (time_ms <= revoked_until_ms(view, name)) return;
  std::erase_if(view.revoked_keys, [&](const auto& each) { return each.starts_with(name + "@"); });
  view.revoked_keys.push_back(name + "@" + std::to_string(time_ms));
}

/// Returns true if one of a certificate's `names` was revoked after `issued_ms`. Spares the keys of
/// the current nodes, because a leaving node must hand over its replicas, and a replacement has
/// received its certificate before its join.
inline bool has_revoked_name(const cluster_view& view, const std::vector<std::string>& names,
                             const std::string& key_hash, std::int64_t issued_ms) {
  for (const auto& each : view.nodes)
    if (each.key_hash == key_hash || std::ranges::count(each.file_keys, key_hash) > 0) return false;
  return std::ranges::any_of(
      names, [&](const auto& name) { return issued_ms <= revoked_until_ms(view, name); });
}

/// Returns the hashes of the revoked keys, oldest first.
inline std::vector<std::string> revoked_hashes(const cluster_view& view) {
  auto hashes = view.revoked_keys;
  std::erase_if(hashes, [](const std::string& each) { return each.find('@') != each.npos; });
  return hashes;
}

}  // namespace understudy
