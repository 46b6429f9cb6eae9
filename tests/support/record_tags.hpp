#pragma once
/// A test service that stores a set of tags for each named item. The set is a CRDT, so
/// concurrent writes on different nodes are merged (see docs/patterns/conflicts.md).

#include <understudy/service.hpp>

/// Creates the tags service.
understudy::service tags_service();
