#pragma once
/// A project of one's own, outside of Understudy's tree: docs/first-service.md, docs/lab.md.

#include <understudy/service.hpp>

understudy::service shop_service();
