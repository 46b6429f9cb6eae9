#pragma once
/// HTTP requests and responses (RFC 9110, 9112) with complete bodies, and their wire format for
/// connections that close after one response.

#include "runtime/core/calls/principal.hpp"
#include "runtime/core/users/share_holder.hpp"
#include "runtime/core/users/user_table.hpp"

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The maximum size of an HTTP request body in bytes.
constexpr std::size_t http_body_max = 1u << 20;

struct case_insensitive_less {
  using is_transparent = void;
  bool operator()(std::string_view a, std::string_view b) const;
};

using http_headers = std::map<std::string, std::string, case_insensitive_less>;
using http_query = std::multimap<std::string, std::string, std::less<>>;

/// The two ports of a node's HTTP server. To a browser they are different origins, so a script on a
/// page of the application cannot use an operator's routes.
enum class http_port {
  admin,       ///< The key `admin` of `[[node]]`.
  application  ///< The key `http`. No client has the role `operate` here.
};

struct http_request {
  /// Compares the sizes first, which `==` with a literal does not.
  bool has_method(std::string_view name) const { return method == name; }

  std::string method;  ///< GET or POST
  std::string path;    ///< The decoded URL path, without the query.
  std::string body;
  http_query query = {};  ///< The decoded URL query parameters.
  http_headers headers = {};
  /// The identity that the server has verified. The server removes the Authorization header.
  login client = {};
  std::string peer = {};  ///< The client's address, which the server sets.
  /// The ascending positions in `path` of the slashes that were sent as %2F, which belong to a
  /// segment and separate nothing. The server sets the positions.
  std::vector<std::size_t> encoded_slashes = {};
  /// True if the program that embeds the node has passed the request on. See local_http_server.hpp.
  bool is_from_program = false;
  http_port port = http_port::admin;  ///< Where the request has arrived. The server sets the port.
  /// The end user whom the program has identified, in app::authenticate or for serve().
  std::optional<principal> end_user = {};
  /// False if the client has no rights without a login, whatever the setting `anonymous` says.
  bool may_be_anonymous = true;
};

struct http_response {
  int status = 200;
  std::string body;
  std::string content_type = "application/json";
  http_headers headers = {};  ///< Additional response headers.
  /// Takes the place of `body` if many responses have the same content, as those of a page do.
  std::shared_ptr<const std::string> shared_body = {};
  /// True for an error whose text the application has written. See without_cluster_details().
  bool has_application_text = false;
};

/// Returns a response with the body {"error":"TEXT"}.
http_response http_error(int status, std::string_view text);
/// Returns a response with a message::HttpOutcome. `outcome` is "rejected" or "unknown".
http_response http_failure(int status, const char* outcome, const std::string& reason,
                           std::string_view text, const std::string& code = {});
/// Returns a response with the body {"status":"WORD"}, and with `warning` unless that is empty.
http_response http_status(int status, const char* word, const std::string& warning = {});

/// Returns true for the health probes and the list of node keys, which never need a login.
bool is_open_to_all(const http_request& request);
/// Returns true for a call, read or watch below /api/v1/services/SERVICE/. These requests come from
/// the application's clients, and are authorized by their keys.
bool is_service_request(const http_request& request);
/// Returns true for any other request at `admin`. It may use what is reserved for operators.
bool is_for_operators(const http_request& request);
/// Returns true if the client must learn nothing about the cluster: it comes through the
/// application's port or through serve(), and is none of the cluster's users.
bool is_from_public(const http_request& request);
/// Returns against whose share of each limited resource `request` counts.
share_holder share_holder_of(const http_request& request);
/// Replaces the text of a server error, which may name nodes and their addresses. Keeps `outcome`,
/// `reason`, `code` and the application's own texts.
http_response without_cluster_details(http_response response);
/// Returns true if `header`, which is Accept or Content-Type, names the media type `type`, and does
/// not refuse it with the weight `q=0`.
bool names_media_type(const http_request& request, const char* header, std::string_view type);
/// Returns the headers of a response with status 401. They make a browser ask for the name and the
/// secret of a user, unless the application `has_own_login`.
http_headers login_challenge(bool has_own_login = false);

/// Returns true if `target` is only a path, which no encoding, decoding or normalizing changes. May
/// return false for such a path too.
bool is_verbatim_path(std::string_view target);
/// Returns the percent-encoded path and query of `request`.
std::string encode_target(const http_request& request);
/// Decodes `target` into the path and the query of `request`. The host of an absolute URL replaces
/// the Host header (RFC 9112, 3.2.2). Returns false if the URL is malformed.
bool decode_target(const char* target, http_request& request);

/// Tells a client where a response ends. A body with neither a length nor chunks ends with the
/// connection.
struct http_framing {
  bool is_last = false;  ///< True if the connection closes after the response.
  std::optional<std::size_t> length = {};
  bool is_chunked = false;
};

/// Returns the status line and the headers of `response`, with those for `framing`. Control
/// characters in a value become spaces, because a line break would start a new header.
std::string serialize_http_head(const http_response& response, const http_framing& framing);
/// Returns `response` in wire format, as the last response of a connection.
std::string serialize_http(const http_response& response);

}  // namespace understudy
