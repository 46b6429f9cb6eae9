#pragma once
/// The HTTP handlers that read and replace the cluster's settings and users. The bodies are
/// message::SharedText as JSON.
///
/// The node that receives a change checks it against the version that the change replaces. The
/// controller commits the change only while that version is current, so the check still holds then.

#include "actors/service_api/route.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view settings_path = "/api/v1/settings";
inline constexpr std::string_view users_path = "/api/v1/users";

/// Responds with this node's version of the settings or the users. Needs no majority.
void send_shared_text(const routed_request& call);

/// Replaces the users under the rules of revise_users(). Responds like respond_with_command().
void replace_users(const routed_request& call);

/// Replaces the settings, and responds like respond_with_command(). With `only_checks`, responds
/// with the same rejection or with status 200, but changes nothing.
void replace_settings(const routed_request& call, bool only_checks);

/// Deletes the service that the path names, and responds like respond_with_command().
void delete_service(const routed_request& call);

}  // namespace understudy
