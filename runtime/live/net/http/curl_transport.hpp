#pragma once
/// Sends the HTTP requests of effects with libcurl, each over a connection of its own.
///
/// The first request loads libcurl with dlopen(). Linking the library would map some thirty further
/// libraries into every program, although most programs never send a request.

#include "runtime/ports/http_transport.hpp"

namespace understudy {

class curl_transport final : public http_transport {
 public:
  /// @throws rejected if libcurl cannot parse the URL.
  http::response exchange(const http::request& request, std::stop_token stop) override;
};

}  // namespace understudy
