#pragma once
/// balance as an app: DNS in front of any servers, checked by every node.

#include <understudy/app.hpp>

namespace balance {

understudy::app make_app();

}  // namespace balance
