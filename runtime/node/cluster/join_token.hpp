#pragma once
/// The text of a join token, and the check of its secret. The design follows kubeadm and k3s: the
/// hash of the authority lets the new node authenticate the cluster before the node sends the
/// secret.

#include <understudy/error.hpp>

#include "runtime/node/cluster/cluster_view.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The parts of the text "CLUSTER.AUTHORITY_HASH.SECRET[.REVOKED]...". The hash and the secret have
/// 64 hexadecimal digits.
struct token_parts {
  std::string cluster;
  std::string authority_hash;
  std::string secret;
  /// The ends of the hashes of revoked keys. A removed node still has a valid certificate, so the
  /// authority alone would not keep the secret from a removed node that is still a seed.
  std::vector<std::string> revoked_suffixes = {};
};

/// Returns token_parts::revoked_suffixes for the 32 keys that `view` has revoked last.
std::vector<std::string> revoked_suffixes_of(const cluster_view& view);

std::string format_join_token(const token_parts& token);
/// Parses the output of format_join_token(), and ignores surrounding white space. The error does
/// not repeat the text.
result<token_parts> parse_join_token(std::string_view text);

/// Returns the reason for refusing the node `name`, whose key the cluster has revoked.
std::string revoked_key_text(const std::string& name);

/// Returns the token of `view` that `secret` belongs to, if the token lets the node `name` with the
/// key `key_hash` join at `time_ms`, in milliseconds since the Unix epoch. The error is one
/// sentence for the operator.
result<join_token> find_join_token(const cluster_view& view, std::string_view secret,
                                   const std::string& name, const std::string& key_hash,
                                   std::int64_t time_ms);

}  // namespace understudy
