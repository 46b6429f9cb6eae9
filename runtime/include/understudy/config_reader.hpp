#pragma once
/// Reading a program's own tables from the cluster's configuration file.
///
/// `app::read_config` receives a `toml_reader` for the whole file. The reader checks types and
/// ranges, and reports errors with the file name, the line and the key. This header is separate
/// from `<understudy/config.hpp>` because it includes toml++. Link with
/// `tomlplusplus::tomlplusplus` in addition to `understudy::app`.

#include <understudy/config.hpp>

#include "runtime/core/config/toml_reader.hpp"  // IWYU pragma: export
