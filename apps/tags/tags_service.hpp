#pragma once
/// Items by name, each with a set of tags: a sample of records that merge where several nodes write
/// (docs/conflicts.md).

#include <understudy/service.hpp>

understudy::service tags_service();
