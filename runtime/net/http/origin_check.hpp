#pragma once
/// Recognizes requests that a page of another web site may have sent from an operator's browser.
/// Rules, no sockets.

#include "runtime/net/http/message.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Why it is refused; empty: it is not. A browser names the page's site in Origin and, of any
/// request, the name under which it found this server in Host. That name may belong to the page's
/// author, who lets it lead here (DNS rebinding). IP addresses, names without a dot and `names` may
/// not.
std::string check_origin(const http_headers& headers, const std::vector<std::string>& names);

}  // namespace understudy
