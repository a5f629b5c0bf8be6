data: ENC[AES256_GCM,data:MyfsFu6JafmGHuc=,iv:KbRwClp9BL7SMvwGxOHgUCQSwqniDG7fReY2hrvhazE=,tag:REkpzETHdSbGmRLSPhZHTw==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBVK3FzeGVyVWFuVXVNSmhI
            RTNyd1AwdFlXOVk5YlFRUytUaU5zZ3FkbUd3CnpSSmlZUjlzQWpjOGx1T0I4QTBR
            TSs1U2ZjT3BRNzBHSlZ6eGE3RHdhblUKLS0tIGErVFQ5RHYzWElNakliUVVITnNo
            a2FrZUFPSXBmMDdxeWJDV0J6VWM5WFUKIhjgJhupoLPCMUtWY1XFQ2jYcVo5j7/J
            1MpU5HTxBRWT3RBP1bWKFGbA6dFEWytWsogeHOrDfmCJZ/GnKfdCZQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age175nz7hh67g32lsaf0dwxlm2al73k0qw65zx5fhasjzvp3xfnfgpse3md4q
    lastmodified: "2026-12-26T04:01:25Z"
    mac: ENC[AES256_GCM,data:h6tPBNCvnD1yi2atttBlrBJWz6+piuuzeq1GYtt1GFm92zFSvQFA5BjfMB7uBL4gOYunZG3zfXXdDcl2XoSvCvdtpAjWd1yD8HqGHcYXpQ/QM3NTgmwDwlMpg3QxdWWEKmFkTPWto2WbqgOi+kgwxB5rO+L0oCYtAtf80qjKbqA=,iv:XqOxjA0HCUIfQwZbblLKVUhMLky0gl6d+sSqTiAR12A=,tag:62BWFDvvVTJUthyamD8NCA==,type:str]
    version: 3.13.1
