# Describes two Debian packages for CPack, one for each installation component:
#   programs      understudy          kv, guard and balance, with the systemd unit and the manual
#   development   libunderstudy-dev   the files that UnderstudyPackage.cmake installs
# `cmake --install` installs only the development files, because the other files have fixed paths.

set(programs COMPONENT programs EXCLUDE_FROM_ALL)
set(units lib/systemd/system)
install(TARGETS kv guard balance RUNTIME DESTINATION bin ${programs})
install(FILES deploy/systemd/understudy@.service DESTINATION ${units} ${programs})
install(FILES deploy/systemd/virtual-address.conf DESTINATION ${units}/understudy@guard.service.d ${programs})
install(FILES deploy/systemd/low-ports.conf DESTINATION ${units}/understudy@balance.service.d ${programs})
install(FILES deploy/systemd/kv.toml deploy/systemd/kv.env DESTINATION /etc/understudy ${programs})
install(FILES README.md CHANGELOG.md SECURITY.md DESTINATION share/doc/understudy ${programs})
install(DIRECTORY docs deploy DESTINATION share/doc/understudy ${programs} PATTERN debian EXCLUDE)
install(FILES docs/reference/dependencies.md DESTINATION share/doc/understudy RENAME copyright ${programs})

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_CONTACT "Understudy <nobody@understudy.invalid>" CACHE STRING "The Maintainer field of the Debian packages")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "actor-model cluster framework")
set(CPACK_PACKAGE_DIRECTORY ${CMAKE_BINARY_DIR}/packages)
set(CPACK_STRIP_FILES ON)
set(CPACK_COMPONENTS_ALL programs development)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)  # dpkg-shlibdeps adds the shared libraries to the dependencies.
# dpkg-shlibdeps misses what a node loads at its first HTTP request: libcurl, and the roots for HTTPS.
set(loaded_at_run_time "ca-certificates, libcurl4")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_DEBIAN_PROGRAMS_PACKAGE_NAME understudy)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_DEPENDS "${loaded_at_run_time}, passwd")
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONFLICTS ruby-guard)  # That package also has /usr/bin/guard.
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_EXTRA conffiles postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_EXTRA PREPEND ${PROJECT_SOURCE_DIR}/deploy/debian/)
set(CPACK_DEBIAN_PROGRAMS_DESCRIPTION
    "This package contains the programs kv, guard and balance, and a systemd unit.")

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libunderstudy-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
# The CMake package in libcapnp-dev runs pkg-config, but does not depend on it.
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS
    ${loaded_at_run_time} capnproto libcaf-dev libcapnp-dev libfmt-dev libmimalloc-dev libsimdjson-dev libssl-dev
    libtomlplusplus-dev libxxhash-dev nlohmann-json3-dev pkg-config prometheus-cpp-dev)
list(JOIN CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS ", " CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_RECOMMENDS "cmake, g++, libgtest-dev, make, ninja-build")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SUGGESTS "libnl-route-3-dev, librocksdb-dev")  # For the components.
set(CPACK_DEBIAN_DEVELOPMENT_DESCRIPTION
    "This package contains the static libraries, headers, CMake files and lab.")

include(CPack)
