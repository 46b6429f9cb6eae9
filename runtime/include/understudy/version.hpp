#pragma once
/// The version of these headers, by the rules of Semantic Versioning 2.0.0.
///
/// The build fails if the constants differ from the version of the CMake project. The main page of
/// the reference states which versions are compatible.

#include <string_view>

namespace understudy {

/// The major version. While the major version is 0, a new minor version may need upgrade steps.
inline constexpr int version_major = 0;
/// The minor version.
inline constexpr int version_minor = 2;
/// The patch version. A patch release only fixes bugs.
inline constexpr int version_patch = 0;
/// The version as "major.minor.patch", as `--version` prints it.
inline constexpr std::string_view version_string = "0.2.0";

}  // namespace understudy
