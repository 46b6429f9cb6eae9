#pragma once
/// Describes a change of the users or the settings for the audit trail and for `init`. Pure.

#include <string>

namespace understudy {

/// Returns one word such as "add:bob:write,remove:eve". Both texts are users files.
std::string describe_users_change(const std::string& before, const std::string& after);

/// Returns a phrase such as "the secrets of bob" for two users files that differ.
std::string describe_first_difference(const std::string& one, const std::string& other);

/// Returns one word such as "service.kv.replicas:5". An empty value means that the key is not set.
std::string describe_settings_change(const std::string& before, const std::string& after);

}  // namespace understudy
