#pragma once
/// The hook with which a program identifies its end users at the port `http`.
///
/// @code
///   program.authenticate = [](const understudy::request_headers& headers)
///       -> std::optional<understudy::principal> {
///     const auto token = headers.bearer_token();
///     if (!token) return std::nullopt;  // A visitor.
///     return verify(*token);            // Throws understudy::forbidden for a forged token.
///   };
/// @endcode

#include "runtime/core/calls/principal.hpp"  // IWYU pragma: export

#include <functional>
#include <optional>
#include <string_view>

namespace understudy {

struct http_request;

/// The headers of one HTTP request. The object and its results are valid during the hook's call.
class request_headers {
 public:
  /// @internal Refers to the headers of `request`.
  explicit request_headers(const http_request& request) : request_(request) {}

  /// Returns the value of the header `name`, in any case, or nullopt. The values of a repeated
  /// header are joined by commas.
  std::optional<std::string_view> get(std::string_view name) const;
  /// Returns the TOKEN of `Authorization: Bearer TOKEN` (RFC 6750), or nullopt.
  std::optional<std::string_view> bearer_token() const;
  /// Returns the value of the first cookie called `name` (RFC 6265), or nullopt. The request of a
  /// page from another origin has no cookies, so that such a page cannot act as the user.
  std::optional<std::string_view> cookie(std::string_view name) const;

 private:
  const http_request& request_;
};

/// Returns the end user who has sent a request, or nullopt for a visitor.
///
/// An end user may call, read and watch the entities and plain actors whose allow() admits them. A
/// visitor is an end user without a name, whom the role `anonymous` limits further. That role then
/// applies only at `http`. An end user who has the name of one of the cluster's users is refused.
/// The hook is not called for a probe, or for a request with the credentials of such a user.
///
/// Several HTTP threads call the hook at the same time, and it must not block. It throws
/// `forbidden` to refuse a request with status 403. Any other exception rejects the request too.
using authenticate_hook = std::function<std::optional<principal>(const request_headers&)>;

}  // namespace understudy
